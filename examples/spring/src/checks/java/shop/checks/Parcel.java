package shop.checks;

/** A JPA entity. orm.xml maps it, and makes {@code updated} its PostUpdate callback. */
public class Parcel {
    private Long id;
    private int scans;
    private transient Runnable afterUpdate;

    void scan(Runnable afterUpdate) {
        scans++;
        this.afterUpdate = afterUpdate;
    }

    void updated() {
        afterUpdate.run();
    }
}
