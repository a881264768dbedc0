package consign.outbox.starter;

import java.lang.reflect.Method;
import org.springframework.beans.factory.BeanFactory;
import org.springframework.util.ClassUtils;
import org.springframework.util.ReflectionUtils;

/** Reads the objects of optional libraries by their names, which differ between pools and versions of Spring Boot. */
final class Optionals {
    private Optionals() {}

    /** Returns the class, or null if the application does not have it. */
    static Class<?> findClass(String name) {
        var loader = Optionals.class.getClassLoader();
        return ClassUtils.isPresent(name, loader) ? ClassUtils.resolveClassName(name, loader) : null;
    }

    /** Returns the only or the primary bean of the first of these classes that has one, or null. */
    static Object findBean(BeanFactory beans, String... classNames) {
        for (String name : classNames) {
            Class<?> type = findClass(name);
            Object bean = type == null ? null : beans.getBeanProvider(type).getIfUnique();
            if (bean != null) {
                return bean;
            }
        }
        return null;
    }

    /** Returns the result of the first of these public getters that the object has, or null. */
    static Object get(Object target, String... getters) {
        for (String getter : target == null ? new String[0] : getters) {
            Method method = ClassUtils.getMethodIfAvailable(target.getClass(), getter, new Class<?>[0]);
            if (method != null) {
                ReflectionUtils.makeAccessible(method);
                return ReflectionUtils.invokeMethod(method, target);
            }
        }
        return null;
    }

    static String getText(Object target, String... getters) {
        Object value = get(target, getters);
        return value == null ? null : value.toString();
    }
}
