package consign.outbox;

import java.lang.reflect.Method;
import java.sql.SQLException;
import org.aopalliance.aop.Advice;
import org.aopalliance.intercept.MethodInterceptor;
import org.aopalliance.intercept.MethodInvocation;
import org.springframework.aop.support.AopUtils;
import org.springframework.aop.support.StaticMethodMatcherPointcutAdvisor;
import org.springframework.transaction.TransactionDefinition;
import org.springframework.transaction.annotation.AnnotationTransactionAttributeSource;
import org.springframework.transaction.interceptor.TransactionAttributeSource;

/**
 * Warns if a handler calls a {@code @Transactional} method that asks for a stricter isolation level than the inbox's
 * transaction has. Spring ignores the level of a method that joins a transaction.
 */
final class IsolationAdvisor extends StaticMethodMatcherPointcutAdvisor {
    private static final long serialVersionUID = 1L;

    private final transient TransactionAttributeSource attributes = new AnnotationTransactionAttributeSource();
    private final transient Warnings warnings = new Warnings(SpringStore.class);

    @Override
    public boolean matches(Method method, Class<?> targetClass) {
        var attribute = attributes.getTransactionAttribute(method, targetClass);
        return attribute != null && attribute.getIsolationLevel() != TransactionDefinition.ISOLATION_DEFAULT
            && attribute.getPropagationBehavior() != TransactionDefinition.PROPAGATION_REQUIRES_NEW;
    }

    @Override
    public Advice getAdvice() {
        return (MethodInterceptor) invocation -> {
            check(invocation);
            return invocation.proceed();
        };
    }

    private void check(MethodInvocation invocation) {
        var store = SpringStore.HANDLING.get();
        if (store == null || !store.isInTransaction()) {
            return;
        }
        var type = AopUtils.getTargetClass(invocation.getThis());
        int level = attributes.getTransactionAttribute(invocation.getMethod(), type).getIsolationLevel();
        try {
            // Spring's constants are those of JDBC, which grow with the strictness.
            if (store.connection().getTransactionIsolation() < level) {
                warnings.warn("%s.%s asks for a stricter isolation level than the inbox's transaction has, and Spring "
                    + "ignores that: give the inbox store.withIsolation(level), or set the level on the listener that "
                    + "calls once()", type.getName(), invocation.getMethod().getName());
            }
        } catch (SQLException error) {
            throw store.translate(error);
        }
    }
}
