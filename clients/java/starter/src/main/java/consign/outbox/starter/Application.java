package consign.outbox.starter;

import consign.outbox.Inbox;
import consign.outbox.StarterSupport;
import consign.outbox.StarterSupport.HandledType;
import consign.outbox.Store;
import java.util.List;
import java.util.stream.Stream;
import javax.sql.DataSource;
import org.springframework.beans.factory.config.ConfigurableListableBeanFactory;
import org.springframework.core.env.Environment;

/**
 * What the application has declared, once all its beans exist.
 *
 * @param inbox null unless the application has handlers or tasks
 * @param store null if the application has no DataSource
 */
record Application(ConfigurableListableBeanFactory beans, Environment environment, ConsignProperties properties,
        Inbox inbox, Store store) {

    static Application inspect(ConfigurableListableBeanFactory beans, Environment environment,
            ConsignProperties properties) {
        properties.check();
        // The auto-configured inbox is lazy, and cannot be created without a name.
        List<Inbox> inboxes = Stream.of(beans.getBeanNamesForType(Inbox.class, false, false))
            .filter(beans::containsSingleton).map(name -> beans.getBean(name, Inbox.class))
            .filter(inbox -> !StarterSupport.typesOf(inbox).isEmpty()).toList();
        if (inboxes.size() > 1) {
            throw RelayException.usage("several Inbox beans have handlers, but the starter delivers to one: register "
                + "all handlers with one inbox");
        } else if (inboxes.size() == 1) {
            return new Application(beans, environment, properties, inboxes.get(0),
                StarterSupport.storeOf(inboxes.get(0)));
        }

        Store store = beans.getBeanProvider(Store.class).getIfUnique();
        if (store == null && beans.getBeanNamesForType(DataSource.class, true, false).length > 0) {
            throw RelayException.usage("the application has several stores or DataSources: mark the one that has the "
                + "outbox as @Primary");
        }
        return new Application(beans, environment, properties, null, store);
    }

    /** Returns the name of the markers, or null. */
    String inboxName() {
        return inbox != null ? StarterSupport.nameOf(inbox) : environment.getProperty("consign.consumer");
    }

    List<HandledType> types() {
        return inbox == null ? List.of() : StarterSupport.typesOf(inbox);
    }

    /** Returns whether a hook may select a tenant's database for the handlers. */
    boolean hasTenants() {
        return inbox != null && StarterSupport.hasHook(inbox);
    }

    boolean mayHaveBroker() {
        return properties.hasBroker() || properties.configFile() != null;
    }

    boolean hasReceiver() {
        return inbox != null || mayHaveBroker();
    }

    DataSource dataSource() {
        return StarterSupport.dataSourceOf(store);
    }

    String schema() {
        return StarterSupport.schemaOf(store);
    }
}
