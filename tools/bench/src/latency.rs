//! `consign bench latency`: measures the time from an event's commit to its delivery.

mod measure;
mod timeline;

use consign_config::Config;

pub use measure::run;

#[derive(Debug, clap::Args)]
#[command(
    after_help = "Examples:\n  consign bench latency --rate 1000 --seconds 60 --config consign.toml --json\n  \
         consign bench latency --rate 2 --no-wakeup    # sparse traffic, found by polling\n\nEach \
         event is committed in its own transaction on a fixed schedule, so a stalled relay delays all later \
         events. Latency is measured from the return of COMMIT to the delivery. The first two seconds are a \
         warm-up and count only towards lost events.\n\nNeeds a MySQL or PostgreSQL store and a RabbitMQ \
         or Kafka destination. Creates its own tables and queue or topic (consign_bench_latency, \
         bench_purchase_order) and removes them afterwards."
)]
pub struct Arguments {
    /// Events per second.
    #[arg(long, default_value_t = 1000, value_parser = clap::value_parser!(u32).range(1..=100_000))]
    rate: u32,
    /// Set the rate to this fraction of the rate that the producers reach without a relay, such as 0.5.
    #[arg(long, conflicts_with = "rate", value_parser = share)]
    load: Option<f64>,
    /// Relay mode [default: exclusive with --load or if the config sets it, otherwise competing].
    #[arg(long, value_parser = ["competing", "exclusive"])]
    mode: Option<String>,
    /// Duration of the measurement in seconds.
    #[arg(long, default_value_t = 60, value_parser = clap::value_parser!(u32).range(1..=3600))]
    seconds: u32,
    /// Number of database connections for the producers.
    #[arg(long, default_value_t = 8, value_parser = clap::value_parser!(u32).range(1..=500))]
    connections: u32,
    /// Do not wake the relay after a commit, so that it finds events only by polling.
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
