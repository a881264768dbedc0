//! `consign bench latency`: from a commit to the delivery.

mod measure;
mod timeline;

use consign_config::Config;

pub use measure::run;

/// What `consign bench latency` is asked to do.
#[derive(Debug, clap::Args)]
#[command(
    after_help = "Example:\n  consign bench latency --rate 1000 --seconds 60 --config consign.toml --json\n\n\
                        Every event is a transaction of its own, started on a fixed schedule: a relay that stalls makes every event \
                        behind it late. The latency counts from the moment COMMIT returned to the delivery. The first two seconds \
                        warm up and are not counted, except for what is lost. Uses tables, an exchange and a queue of its own \
                        (consign_bench_latency, bench_purchase_order) and removes them afterwards. Needs a MySQL store and a RabbitMQ \
                        destination."
)]
pub struct Arguments {
    /// Events per second.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Instead: this share of what the producers reach without a relay, such as 0.5.
    #[arg(long, conflicts_with = "rate", value_parser = share)]
    load: Option<f64>,
    /// The relay's mode [default: exclusive with --load or where the config says so, else competing].
    #[arg(long, value_parser = ["competing", "exclusive"])]
    mode: Option<String>,
    /// How long to measure.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// Connections that producers commit on.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=500))]
    connections: u32,
    /// Leave events to be found by polling.
    #[arg(long)]
    no_wakeup: bool,
}

impl Arguments {
    fn is_exclusive(&self, config: &Config) -> bool {
        self.mode.as_ref().map_or(self.load.is_some() || config.relay.exclusive, |mode| mode == "exclusive")
    }
}

fn share(text: &str) -> Result<f64, &'static str> {
    text.parse().ok().filter(|share| (0.01..=1.0).contains(share)).ok_or("use 0.01 to 1")
}
