//! The task runner of this repository: `cargo xtask services|test|tidy|docs|model|sim|explore|mutants|fuzz|torture|cost|compare|dump|dist`.
//!
//! - [`services`] runs real servers for the tests, from privately unpacked Debian packages.
//! - [`test`] runs the tests that need servers, and linters such as [`tidy`] (layout and style) and [`dependencies`] (`deny.toml`).
//! - [`api`] rewrites the lists of commands, keys and metrics, and [`docs`] builds the manual as a site.
//! - [`model`], [`simulate`], [`fuzz`] and [`torture`] start the model checker, the simulator, the fuzz
//!   targets and the crash test.
//! - [`cost`] counts the relay's work per event, and [`compare`] measures consign against Debezium, a poller and job queues.
//! - [`dump`] writes the data of a release for the upgrade tests.
//! - [`dist`] builds and checks the packages.
//! - [`workspace`] locates the repository and cargo.

// Unlike the standard macros, these do not panic if the reader of a pipe has exited, as `head` does.
#[macro_use(eprint, eprintln, print, println)]
extern crate anstream;

mod api;
mod compare;
mod cost;
mod dependencies;
mod dist;
mod docs;
mod dump;
mod fuzz;
mod model;
mod services;
mod simulate;
mod test;
mod tidy;
mod torture;
mod workspace;

use std::process::ExitCode;

const USAGE: &str = "\
usage: cargo xtask <command>

  services up [NAME...]        download and initialise if needed, start, and wait until ready
  services down [NAME...]      stop the named servers, or all of them
  services kill NAME...        SIGKILL the server and its children; `up` restarts it with its data
  services pause NAME...       suspend every process of the server with SIGSTOP
  services resume NAME...      resume a paused server with SIGCONT
  services promote             kill postgres, and promote postgres-replica on its port
  services status [--json]     show the state, port and version of each server
  services urls                print the URLs of running servers as NAME=value lines
  services fetch [NAME...]     download and unpack without starting
  services wipe NAME...        stop the server and delete its data, but keep its programs
  services reset               stop all servers and delete their data
  services ctl NAME ARG...     run psql against PostgreSQL, or rabbitmqctl against a RabbitMQ node
        NAME: mysql mysql80 mariadb postgres pgbouncer postgres-replica pgpool redis nats
        rabbitmq rabbitmq4 rabbitmq4b rabbitmq43 rabbitmq-cluster (the nodes rabbitmqc1 rabbitmqc2 rabbitmqc3)
        rocketmq rocketmqsync (replication always times out) rocketmqflush (disk flushes time out)
        rocketmqproxy (an additional proxy for rocketmq, in cluster mode)
        rocketmq4 (version 4.9) rocketmq4b (its second master)
        kafka kafka36 kafka-cluster (the nodes kafkac1 kafkac2 kafkac3) sqs sns
        `up` and `fetch` default to: mysql mariadb postgres pgbouncer rabbitmq rabbitmq4

  test [--full [--fresh]] [--strict] [--only STEP]... [--skip STEP]... [--jobs N] [--keep]
        run the checks; if they pass, run `cargo test`, and the tests that it ignores on one server of each product
        STEP: checks (which are fmt tidy deny clippy) cargo-test alerts lint test clients torture promises,
              and with --full: docs features sim fuzz examples frameworks browser
        --full adds further servers, table layouts and sizes, and the tests of advice; it resumes, and so
               omits what has passed with --full on exactly these files, unless you add --fresh
        --jobs sets how many tests run at once (1-64, default 6); --keep leaves the servers running
        --strict fails the run on a warning, for example if the tool of a check is missing
  test [--full [--fresh]] [--jobs N] [--keep] FILTER...
        run the tests, ignored or not, whose name has every word of a FILTER; start only their servers
  test [--keep] --failed       repeat the tests and steps whose latest result is a failure
  flags                        print the arguments with which `cargo test` shares the build of `test`
  api                          rewrite the lists in api/, and the generated parts of the reference pages
  docs                         build the manual in target/docs/site with mdBook, and check its links
  kafka-toolchain              check for the packages that the feature `kafka` needs; install them as root
  model [--ci | --full] [--json] [--trace GUARD]
        check every state of the protocol models, then check that disabling each guard causes a violation
  sim [--seeds A..B] [--threads N] [--json]
        run the simulator on these seeds (default 0..10000), and reduce the first failure to a minimal case
  sim --replay SEED [--all]    print the trace of one seed
  explore [--seeds N] [--from SEED]
        run the simulator on new random seeds, a million by default (`test` uses fixed seeds)
  mutants [--json]
        disable each guard of the engines in turn and check that the simulator detects the bug
  tidy                         check crate dependencies, file length, banned names and words, SQL files
                               and translations
  fuzz [--target T] [--seconds N] [--seed N] [--json]
        run each fuzz target whose name starts with T for N seconds (default 600; `test --full` uses 2)
  torture [--database mysql|postgres] [--broker rabbitmq|kafka|sqs] [--short] [--rounds N] [--events N]
          [--only FAULT]... [--seed N] [--json]
        kill relays, consumers and servers under load, then audit the data (100000 events per round)
  torture --promises [--short] [--only WORD/WORD]... [--consign FILE] [--earlier FILE] [--jobs N] [--json]
        test the README's promises on the config of `init --yes`; --short runs only the rows of CI
        --consign tests another binary, and --earlier adds takeovers between it and an earlier release
  torture --list [--json]      list the known faults and the tests that cover each

  cost [--binary FILE] [--only MODE]... [--json]
        count the relay's instructions and allocations per event with callgrind (FILE, or a release build)
        MODE: append_only source_table source_ordered exclusive competing

  compare [--binary FILE] [--baseline FILE] [--only NAME[/NAME...]]... [--no-debezium] [--no-postponed]
          [--rounds N] [--backlog-seconds N | --events N] [--steady-seconds N] [--debezium-poll-ms N]
          [--keys 100|10000] [--limit-seconds N] [--no-poller] [--skip CONTENDER[,CONTENDER...]]
          [--random-ids] [--json]
        run Debezium and consign (FILE, or a dist build) in turn; print rates, CPU time, latency and memory
        NAME, as in `--only mysql/kafka --only backlog`; those in brackets run only if they are named:
          mysql postgres, rabbitmq kafka (rocketmq), backlog bulk steady (large growth delay),
          new_table append_only source_table source_ordered (lean)
        new_table is the config of `consign init --yes`. On Kafka, it runs against a batch poller too, as source_table
        and source_ordered do: with 10000 and 100 keys unless --keys selects one, and for at most --limit-seconds
        (1-300, default 10). --no-poller omits that comparison, and --skip omits single rows of the results
        rocketmq limits the run to the two source modes, and has a poller on the classic Java client
        --baseline adds an older consign to each round; --no-postponed skips the wait for an empty table
        event ids are UUIDv7, as in the client packages; --random-ids makes them random UUIDs
        defaults: 5 rounds (1-100), backlogs that last 5 s (1-60) unless --events sets a size (10000-1000000),
        3 s of steady load (1-600), and Debezium's poll.interval.ms at 10 under steady load (1-1000)
  compare --only push[/NAME...] [--binary FILE] [--baseline FILE] [--rounds N] [--events N] [--limit-seconds N]
          [--skip CONTENDER[,CONTENDER...]] [--random-ids] [--json]
        push from PostgreSQL to an HTTP handler with River and consign, with 8 and 100 requests at once
        NAME: backlog growth, new_table new_unordered; growth runs only the first selected mode, with 100 requests
        defaults: a backlog of 30000 events for at most 3 s; growth drains 10000 events and ten times as many
  compare --only ordinary[/NAME...] [--binary FILE] [--baseline FILE] [--rate N] [--steady-seconds N] [--rounds N]
          [--no-poller] [--skip CONTENDER[,CONTENDER...]] [--random-ids] [--json]
        write events at random times, and deliver them with the configs of `consign init`, a poller that sleeps 100 ms,
        and River; print the database's CPU time, statements and rollbacks, and the latency
        NAME: mysql postgres, rabbitmq push, new_table new_unordered (delay); delay puts the database 20 ms away
        defaults: 3 rounds of 9 s at 0, 2, 50 and 500 events a second, unless --rate sets one rate (0-5000)
        consign inherits the variables CONSIGN__RELAY__*, and with ordinary/postgres also CONSIGN__STORE__SCHEMA
  compare --only worker[/NAME...] [--binary FILE] [--rounds N] [--events N] [--payload-bytes N] [--json]
        run the workers of clients/python and clients/node, and three job queues, on PostgreSQL
        NAME: backlog until_idle emit_many, python node, procrastinate psycopg sqlalchemy sqlalchemy_asyncio django
          psycopg_task graphile pg_boss pg pg_task (delay); delay puts the database 2 ms away
        defaults: 3 rounds, backlogs of 2500 events in Python and 8000 in Node (200-1000000), 255 bytes (50-100000)
  compare --only spring[/NAME...] [--binary FILE] [--rounds N] [--events N] [--json]
        drain a backlog to RabbitMQ from a Spring Boot application with consign, namastack-outbox and Spring Modulith
        NAME: mysql postgres, consign namastack namastack_tuned modulith modulith_tuned
        defaults: 3 rounds of 20000 events (10000-1000000); it installs clients/java into your Maven repository
  compare --wire [--binary FILE] [--only mysql|postgres] [--json]
        check that Debezium and consign's preset write the same Kafka records for the same rows

  dump --binary FILE --format N [--release NAME] [--python FILE] [--library FILE]
        drive the release's binary into the states of the upgrade tests, and write the dumps that the format lacks
        from format 9 on, also name a Python that has the release's package, and library.rs built with its crate
        NAME is recorded in the files; by default it is the binary's version

  dist [--binary FILE] [--portable FILE]
        build the binary with the system's libraries and the portable one, or take the files; write a .deb, a tarball,
        a wheel, npm packages and the client packages to dist/; lint, install and run them and the image, which needs
        root and the tools of packaging/install-tools.sh
  dist --no-check [--binary FILE]
        write only the .deb and a tarball, both with the system's libraries; needs neither root nor those tools
  dist --wrap TARGET --portable FILE
        add the wheel and the npm packages of a binary for the Rust target TARGET to dist/command
  dist --vm [--binary FILE] [--earlier FILE]
        write the tarball and the .deb; run the .deb under systemd and the image under Docker in a Debian VM, and
        upgrade both from the last release, which is built unless --earlier names its binary; needs root and QEMU
  dist --crates                run `cargo package` on every crate that can be published
";

fn main() -> ExitCode {
    let arguments: Vec<String> = std::env::args().skip(1).collect();
    let words: Vec<&str> = arguments.iter().map(String::as_str).collect();
    let outcome = match words.as_slice() {
        ["api"] => api::write(),
        ["docs"] => docs::run(),
        ["services", rest @ ..] => services::run(rest),
        ["test", rest @ ..] if !rest.contains(&"--help") => test::run(rest),
        ["flags"] => {
            println!("{}", test::build::flags().join(" "));
            Ok(ExitCode::SUCCESS)
        }
        ["kafka-toolchain"] => services::host::kafka_toolchain().map(|()| ExitCode::SUCCESS),
        ["tidy"] => tidy::run(),
        ["model", rest @ ..] => model::run(rest),
        ["sim", rest @ ..] => simulate::sim(rest),
        ["explore", rest @ ..] => simulate::explore(rest),
        ["mutants", rest @ ..] => simulate::mutants(rest),
        ["fuzz", rest @ ..] => fuzz::run(rest),
        ["torture", rest @ ..] => torture::run(rest),
        ["cost", rest @ ..] if !rest.contains(&"--help") => cost::run(rest),
        ["compare", rest @ ..] if !rest.contains(&"--help") => compare::run(rest),
        ["dump", rest @ ..] if !rest.contains(&"--help") => dump::run(rest),
        ["dist", rest @ ..] => dist::run(rest),
        [] | ["help" | "--help" | "-h"] | ["test" | "cost" | "compare" | "dump", ..] => {
            print!("{USAGE}");
            return ExitCode::SUCCESS;
        }
        other => {
            eprint!("xtask: unknown command `{}`\n\n{USAGE}", other.join(" "));
            return ExitCode::from(2);
        }
    };
    outcome.unwrap_or_else(|error| {
        eprintln!("xtask: {error:#}");
        ExitCode::FAILURE
    })
}
