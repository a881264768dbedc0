package compare;

/** A contender of {@code --only worker}. Its program in {@code xtask/compare/worker} is named after it. */
enum Worker {
    PROCRASTINATE(Language.PYTHON, Queue.PROCRASTINATE),
    PSYCOPG(Language.PYTHON, Queue.OUTBOX),
    SQLALCHEMY(Language.PYTHON, Queue.OUTBOX),
    SQLALCHEMY_ASYNCIO(Language.PYTHON, Queue.OUTBOX),
    DJANGO(Language.PYTHON, Queue.OUTBOX),
    PSYCOPG_TASK(Language.PYTHON, Queue.OUTBOX),
    GRAPHILE(Language.NODE, Queue.GRAPHILE),
    PG_BOSS(Language.NODE, Queue.PG_BOSS),
    PG(Language.NODE, Queue.OUTBOX),
    PG_TASK(Language.NODE, Queue.OUTBOX);

    enum Language {
        PYTHON(2500),
        NODE(8000);

        /** The default size of a backlog, which lasts some seconds. */
        final int events;

        Language(int events) {
            this.events = events;
        }
    }

    /** The table from which a worker takes its jobs. */
    enum Queue {
        OUTBOX("consign.outbox_event", "status <> 'SENT'", """
                INSERT INTO consign.outbox_event (event_id, event_type, payload)
                SELECT id, 'OrderPaid', payload::json"""),
        PROCRASTINATE("procrastinate_jobs", "status <> 'succeeded'", """
                INSERT INTO procrastinate_jobs (queue_name, task_name, args)
                SELECT 'default', 'OrderPaid', payload::jsonb"""),
        GRAPHILE("graphile_worker._private_jobs", "true", """
                SELECT COUNT(graphile_worker.add_job('OrderPaid', payload::json))"""),
        PG_BOSS("pgboss.job", "state <> 'completed'", """
                INSERT INTO pgboss.job (name, policy, data)
                SELECT 'OrderPaid', 'standard', payload::jsonb""");

        final String table;
        /** The condition for a job that the worker has not recorded as done. */
        final String isUnfinished;
        /** The statement that adds jobs, up to its FROM. It reads the columns {@code id} and {@code payload}. */
        final String insert;

        Queue(String table, String isUnfinished, String insert) {
            this.table = table;
            this.isUnfinished = isUnfinished;
            this.insert = insert;
        }
    }

    final Language language;
    final Queue queue;

    Worker(Language language, Queue queue) {
        this.language = language;
        this.queue = queue;
    }

    /** Returns the job queue with which this worker is compared. */
    Worker baseline() {
        return language == Language.PYTHON ? PROCRASTINATE : GRAPHILE;
    }
}
