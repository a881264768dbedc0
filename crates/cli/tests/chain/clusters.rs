//! Engines that number rows out of order. A proxy rewrites consign's queries, so that the test servers pass for them.

use std::io;
use std::path::PathBuf;

use consign::Consign;
use consign_testkit::servers::{address, closed_port, with_address};
use sqlx::MySqlPool;
use tokio::io::{AsyncReadExt, AsyncWriteExt};
use tokio::net::{TcpListener, TcpStream};

use crate::harness::command::{CommandOutput, doctor_finding, run_command, set_up};
use crate::harness::{Broker, Database, Deployment};
use crate::worker::Worker;

/// A part of a query, and its replacement of the same length.
type Disguise = (&'static str, &'static str);

/// `sql_notes` is a variable that is on.
const GALERA: Disguise = ("'wsrep_on'", "'sql_not%'");
const TIDB: Disguise = ("@@version_comment", "'TiDB Server 8.5'");
const YUGABYTE: Disguise = ("version() ||", "'15-YB-2' ||");

const ORDERED: &str = "relay.mode = 'ordered'\n";
const COMPETING: &str = "relay.mode = 'competing'\n";
const EXCLUSIVE: &str = "relay.mode = 'exclusive'\n";
const SINGLE_WRITER: &str = "store.single_writer = true\n";

async fn forward(mut client: TcpStream, mut server: TcpStream, (old, new): Disguise) -> io::Result<()> {
    client.set_nodelay(true).and(server.set_nodelay(true))?;
    let (mut from_client, mut to_client) = client.split();
    let (mut from_server, mut to_server) = server.split();
    let requests = async {
        let mut request = Vec::with_capacity(1 << 16);
        while from_client.read_buf(&mut request).await? > 0 {
            if let Some(start) = request.windows(old.len()).position(|bytes| bytes == old.as_bytes()) {
                request[start..start + old.len()].copy_from_slice(new.as_bytes());
            }
            to_server.write_all(&request).await?;
            request.clear();
        }
        Ok(())
    };
    tokio::select! {
        result = requests => result,
        result = tokio::io::copy(&mut from_server, &mut to_client) => result.map(drop),
    }
}

struct Cluster {
    deployment: Deployment,
    url: String,
}

impl Cluster {
    async fn new(database: Database, disguise: Disguise) -> Self {
        let deployment = Deployment::new(database, Broker::Embedded).await;
        let direct = deployment.store_url();
        let upstream = address(&direct);
        let proxy = TcpListener::bind("127.0.0.1:0").await.unwrap();
        let url = with_address(&direct, proxy.local_addr().unwrap());
        tokio::spawn(async move {
            while let Ok((client, _)) = proxy.accept().await {
                tokio::spawn(forward(client, TcpStream::connect(upstream).await.unwrap(), disguise));
            }
        });
        Self { deployment, url }
    }

    fn set_up(&self, keys: &str) -> PathBuf {
        let text = format!(
            "store.url = '{}'\nstore.tls = 'off'\n{keys}[destination.main]\ntype = 'embedded'\npath = 'queue.db'\n\
             [[route]]\nevent_type = '*'\ndestination = 'main'\n",
            self.url
        );
        let config = self.deployment.write_file("cluster.toml", &text);
        set_up(&config);
        config
    }

    fn run(&self, keys: &str) -> CommandOutput {
        run_command(&["run", "--until-idle"], &self.set_up(keys))
    }
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn an_order_on_galera_needs_a_single_writer() {
    let cluster = Cluster::new(Database::MySql, GALERA).await;
    let stated = format!("{ORDERED}{SINGLE_WRITER}");

    cluster.run(ORDERED).assert_stderr(1, &["Galera", "single_writer = true", "give up the order"]);
    assert!(doctor_finding(&cluster.set_up(ORDERED), "server-reorders").is_some());

    assert_eq!(doctor_finding(&cluster.set_up(&stated), "server-reorders"), None);
    cluster.run(&stated).assert_success();
    cluster.run("").assert_stderr(1, &["give up the order: set mode = \"competing\""]);
    cluster.run(COMPETING).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn exclusive_mode_on_tidb_needs_a_single_writer() {
    let cluster = Cluster::new(Database::MySql, TIDB).await;

    cluster.run(EXCLUSIVE).assert_stderr(1, &["TiDB", "single_writer = true"]);
    cluster.run(&format!("{EXCLUSIVE}{SINGLE_WRITER}")).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs PostgreSQL"]
async fn an_order_on_yugabyte_is_refused_even_with_a_single_writer() {
    let cluster = Cluster::new(Database::Postgres, YUGABYTE).await;

    cluster.run(&format!("{ORDERED}{SINGLE_WRITER}")).assert_stderr(1, &["YugabyteDB", "give up the order"]);
    cluster.run("").assert_stderr(1, &["give up the order: set mode = \"competing\""]);
    cluster.run(COMPETING).assert_success();
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn a_worker_refuses_an_order_on_galera() {
    let cluster = Cluster::new(Database::MySql, GALERA).await;
    let text = format!(
        "store.url = '{}'\nstore.tls = 'off'\n{ORDERED}[[consumer]]\nname = 'app'\nordered = true\n\
         push_to = 'http://127.0.0.1:{}/'\n",
        cluster.url,
        closed_port()
    );

    let mut worker = Worker::start(&cluster.deployment.write_file("worker.toml", &text), &[]);

    worker.assert_exit(1, &["Galera", "CONSIGN__STORE__SINGLE_WRITER=true"]).await;
}

#[tokio::test(flavor = "multi_thread")]
#[ignore = "needs MySQL"]
async fn the_builder_needs_a_single_writer_for_an_order_on_galera() {
    let cluster = Cluster::new(Database::MySql, GALERA).await;
    let server = cluster.url.split('?').next().unwrap();
    let pool = MySqlPool::connect_lazy(&format!("{server}?ssl-mode=disabled")).unwrap();
    let queue = cluster.deployment.folder.path().join("queue.db");
    let service = || Consign::new(&pool).create_tables().embedded(&queue).exclusive();

    let Err(error) = service().start().await else { panic!("the service started") };
    assert!(error.to_string().contains("Consign::single_writer"), "{error}");

    service().single_writer().start().await.unwrap().drain().await;
}
