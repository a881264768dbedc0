package consign.outbox;

import static org.springframework.transaction.TransactionDefinition.PROPAGATION_MANDATORY;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NEVER;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_NOT_SUPPORTED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_REQUIRED;
import static org.springframework.transaction.TransactionDefinition.PROPAGATION_SUPPORTS;

import java.lang.annotation.Annotation;
import java.lang.reflect.InvocationTargetException;
import java.lang.reflect.Method;
import java.lang.reflect.ParameterizedType;
import java.lang.reflect.Type;
import java.lang.reflect.WildcardType;
import java.sql.Connection;
import java.time.Duration;
import java.util.Arrays;
import java.util.List;
import java.util.Map;
import java.util.Set;
import java.util.stream.Stream;
import org.springframework.aop.framework.autoproxy.AutoProxyUtils;
import org.springframework.aop.scope.ScopedProxyUtils;
import org.springframework.aop.support.AopUtils;
import org.springframework.beans.factory.SmartInitializingSingleton;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.boot.convert.DurationStyle;
import org.springframework.core.MethodIntrospector;
import org.springframework.core.annotation.AnnotatedElementUtils;
import org.springframework.core.annotation.AnnotationAttributes;
import org.springframework.core.annotation.AnnotationUtils;
import org.springframework.scheduling.annotation.Async;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.util.ReflectionUtils;

/** Registers each {@link ConsignHandler} and {@link ConsignTask} with the application's inbox. */
final class AnnotatedMethods implements SmartInitializingSingleton {
    private static final Set<Integer> JOINING =
        Set.of(PROPAGATION_REQUIRED, PROPAGATION_MANDATORY, PROPAGATION_SUPPORTS);
    private static final Set<Integer> WITHOUT_TRANSACTION =
        Set.of(PROPAGATION_NOT_SUPPORTED, PROPAGATION_NEVER, PROPAGATION_SUPPORTS);

    private final ConfigurableListableBeanFactory beans;

    AnnotatedMethods(ConfigurableListableBeanFactory beans) {
        this.beans = beans;
    }

    @Override
    public void afterSingletonsInstantiated() {
        for (String bean : beans.getBeanNamesForType(Object.class, true, false)) {
            findMethods(bean).forEach((method, annotation) -> {
                try {
                    register(bean, method, annotation);
                } catch (IllegalArgumentException | IllegalStateException error) {
                    throw new IllegalStateException("cannot use @%s on %s.%s: %s".formatted(
                        annotation.annotationType().getSimpleName(), method.getDeclaringClass().getName(),
                        method.getName(), error.getMessage()), error);
                }
            });
        }
    }

    private Map<Method, Annotation> findMethods(String bean) {
        try {
            Class<?> type = ScopedProxyUtils.isScopedTarget(bean) ? null : classOf(bean);
            if (type == null || type.getName().startsWith("org.springframework.")) {
                return Map.of();
            }
            return MethodIntrospector.selectMethods(type, (MethodIntrospector.MetadataLookup<Annotation>) method -> {
                Annotation task = AnnotatedElementUtils.findMergedAnnotation(method, ConsignTask.class);
                return task != null ? task : AnnotatedElementUtils.findMergedAnnotation(method, ConsignHandler.class);
            });
        } catch (RuntimeException | LinkageError unresolvable) {
            // A library's bean may name absent classes. Spring's search for @EventListener skips such beans too.
            return Map.of();
        }
    }

    private Class<?> classOf(String bean) {
        return AutoProxyUtils.determineTargetClass(beans, bean);
    }

    private void register(String bean, Method method, Annotation annotation) {
        if (method.getParameterCount() == 0) {
            throw new IllegalArgumentException("give the method the payload as its first parameter");
        } else if (method.getGenericParameterTypes()[0] instanceof ParameterizedType generic
                && !isUntyped(generic.getActualTypeArguments()[generic.getActualTypeArguments().length - 1])) {
            throw new IllegalArgumentException("the payload's type arguments are erased: declare a subclass for it");
        }
        var attributes = AnnotationUtils.getAnnotationAttributes(annotation, false, false);
        register(bean, method, attributes, method.getParameterTypes()[0], annotation instanceof ConsignTask);
    }

    private static boolean isUntyped(Type argument) {
        return argument == Object.class || argument instanceof WildcardType;
    }

    private <T> void register(String bean, Method method, AnnotationAttributes attributes, Class<T> payloadType,
            boolean isTask) {
        var inbox = beans.getBean(Inbox.class);
        String type = attributes.getString("value");
        RunOptions<T> options = readOptions(bean, attributes, payloadType);
        if (isTask) {
            var call = new Call(bean, method, false, Job.class, Message.class);
            inbox.task(type, payloadType, readKey(attributes), options,
                (payload, job) -> call.invoke(payload, job, job.message()));
        } else {
            var call = new Call(bean, method, true, Connection.class, Message.class);
            inbox.onMessage(type, payloadType, readKey(attributes), options,
                (connection, payload, message) -> call.invoke(payload, connection, message));
        }
    }

    private static Key readKey(AnnotationAttributes attributes) {
        var key = Key.of(attributes.getString("key"));
        String[] fingerprint = attributes.getStringArray("fingerprint");
        if (!List.of(fingerprint).equals(List.of("*"))) {
            key = key.withFingerprint(fingerprint);
        }
        for (String binding : attributes.getStringArray("bind")) {
            String[] parts = binding.split("=", 2);
            if (parts.length < 2) {
                throw new IllegalArgumentException("invalid binding " + binding + ": write name=/pointer");
            }
            key = key.withBinding(parts[0].strip(), parts[1].strip());
        }
        return attributes.getBoolean("sharedKey") ? key.shared() : key;
    }

    private <T> RunOptions<T> readOptions(String bean, AnnotationAttributes attributes, Class<T> payloadType) {
        RunOptions<T> options = RunOptions.defaults();
        int attempts = attributes.<Integer>getNumber("attempts");
        if (attempts != 0) {
            options = options.withAttempts(attempts);
        }
        var delays = Stream.of(attributes.getStringArray("backoff")).map(this::parseDuration).toList();
        if (!delays.isEmpty()) {
            options = options.withBackoff(failedRuns -> delays.get(Math.min(failedRuns, delays.size()) - 1));
        }
        if (attributes.get("timeout") instanceof String timeout && !timeout.isEmpty()) {
            options = options.withTimeout(parseDuration(timeout));
        }
        if (attributes.get("onGiveUp") instanceof String name && !name.isEmpty()) {
            options = options.withOnGiveUp(findCallback(bean, name, payloadType));
        }
        if (attributes.get("onUnknownOutcome") instanceof String name && !name.isEmpty()) {
            options = options.withOnUnknownOutcome(findCallback(bean, name, payloadType));
        }
        return options;
    }

    private Duration parseDuration(String text) {
        return DurationStyle.detectAndParse(beans.resolveEmbeddedValue(text));
    }

    private RunOptions.Callback<Object> findCallback(String bean, String name, Class<?> payloadType) {
        var methods = MethodIntrospector.selectMethods(classOf(bean), (ReflectionUtils.MethodFilter) method ->
            method.getName().equals(name) && method.getParameterCount() > 0
                && method.getParameterTypes()[0].isAssignableFrom(payloadType));
        if (methods.size() != 1) {
            throw new IllegalArgumentException("the bean needs exactly one method %s whose first parameter is a %s"
                .formatted(name, payloadType.getSimpleName()));
        }
        var call = new Call(bean, methods.iterator().next(), true, Connection.class, Exception.class);
        return (connection, payload, error) -> call.invoke(payload, connection, error);
    }

    /** A method that takes the payload, and then any of the offered values. It is called through the bean's proxy. */
    private final class Call {
        private final String bean;
        private final Method invocable;
        /** For each parameter, its position among the payload and the offered values. */
        private final int[] positions;

        Call(String bean, Method method, boolean isInTransaction, Class<?>... offered) {
            check(method, classOf(bean), isInTransaction);
            this.bean = bean;
            invocable = AopUtils.selectInvocableMethod(method, beans.getBean(bean).getClass());
            ReflectionUtils.makeAccessible(invocable);

            positions = new int[method.getParameterCount()];
            for (int index = 1; index < positions.length; index++) {
                positions[index] = 1 + List.of(offered).indexOf(method.getParameterTypes()[index]);
                if (positions[index] == 0) {
                    throw new IllegalArgumentException("after the payload, %s can take only these types: %s"
                        .formatted(method.getName(), Stream.of(offered).map(Class::getSimpleName).toList()));
                }
            }
        }

        /** Refuses a method whose work could end after its marker has committed, or commit without the marker. */
        private static void check(Method method, Class<?> type, boolean isInTransaction) {
            boolean isAsync = AnnotatedElementUtils.hasAnnotation(method, Async.class)
                || AnnotatedElementUtils.hasAnnotation(type, Async.class);
            if (isAsync || method.getReturnType() != void.class) {
                throw new IllegalArgumentException(method.getName() + " must have done its work when it returns: let "
                    + "it return void, and remove @Async");
            }

            var transaction = new AnnotationTransactionAttributeSource(false).getTransactionAttribute(method, type);
            var allowed = isInTransaction ? JOINING : WITHOUT_TRANSACTION;
            if (transaction != null && !allowed.contains(transaction.getPropagationBehavior())) {
                throw new IllegalArgumentException(isInTransaction
                    ? method.getName() + " must join the inbox's transaction: remove the propagation of @Transactional"
                    : "a task must hold no transaction: remove @Transactional from the method and its class, and "
                        + "write in job.finish()");
            }
        }

        void invoke(Object... values) throws Exception {
            try {
                invocable.invoke(beans.getBean(bean), Arrays.stream(positions).mapToObj(at -> values[at]).toArray());
            } catch (InvocationTargetException wrapper) {
                ReflectionUtils.rethrowException(wrapper.getCause());
            }
        }
    }
}
