//! Simulates two members of a consumer group that read a partitioned log through the production [`Offsets`].

use std::collections::BTreeSet;
use std::time::Duration;

use consign_core::delivery::Position;
use consign_core::offsets::{Intake, Offsets, Ticket};
use consign_core::time::Monotonic;

use crate::draw::Seeded;
use crate::log::RunLog;

/// Percentage of seeds that run this scenario.
const SHARE: u64 = 5;
/// The end offset of each of the two partitions.
const END: i64 = 12;
const RECORDS_MAX: usize = 4;
const BYTES_MAX: usize = 20;
const FAULTY_STEPS: usize = 300;
/// Number of steps after which every record must be finished and committed.
const STEPS: usize = 5000;

type Broken = (&'static str, &'static str);

/// A delivery that a worker holds, with the number of the assignment that it came from.
type Work = (Ticket, Position, u32);

#[derive(Default)]
struct Partition {
    owner: usize,
    assignment: u32,
    revoked: bool,
    /// The offset that the owner's client reads next.
    cursor: i64,
    committed: Option<i64>,
    /// The records that the owner has read and not finished in this assignment.
    held: BTreeSet<i64>,
}

struct Group {
    draw: Seeded,
    now: Monotonic,
    /// The records that no worker has ever finished. Offsets that were never in this set are holes.
    unfinished: BTreeSet<Position>,
    records: BTreeSet<Position>,
    partitions: [Partition; 2],
    members: [(Offsets<Position>, Vec<Work>); 2],
}

/// Checks I32 to I34 and L12, with acks in any order, retries, holes, crashes, lost commits and rebalances.
pub fn run(seed: u64, log: &mut RunLog) {
    const OF_OFFSETS: u64 = 0x6f66_6673_6574;
    let mut draw = Seeded::new(seed ^ OF_OFFSETS);
    if draw.chance(SHARE)
        && let Err((invariant, what)) = Group::new(draw).run()
    {
        log.violate(invariant, None, what.into());
    }
}

fn require(condition: bool, invariant: &'static str, what: &'static str) -> Result<(), Broken> {
    if condition { Ok(()) } else { Err((invariant, what)) }
}

fn size(offset: i64) -> usize {
    if offset % 5 == 0 { BYTES_MAX } else { 1 }
}

fn index(partition: i32) -> usize {
    usize::from(partition == 1)
}

impl Group {
    fn new(mut draw: Seeded) -> Self {
        let offsets =
            (0..2).flat_map(|partition| (0..END).map(move |offset| Position::new(partition, offset)));
        let records: BTreeSet<_> = offsets.filter(|_| draw.chance(70)).collect();
        let members = [(); 2].map(|()| (Offsets::new(RECORDS_MAX, BYTES_MAX), Vec::new()));
        let (now, partitions) = Default::default();
        Self { draw, now, unfinished: records.clone(), records, partitions, members }
    }

    fn run(mut self) -> Result<(), Broken> {
        self.assign(0);
        self.assign(1);
        for step in 0..STEPS {
            if self.partitions.iter().all(|partition| partition.committed == Some(END)) {
                return Ok(());
            }
            self.step(step < FAULTY_STEPS)?;
        }
        Err(("L12", "the group did not finish and commit every record of the log"))
    }

    fn step(&mut self, faulty: bool) -> Result<(), Broken> {
        self.now = self.now.plus(Duration::from_millis(100));
        let number = self.draw.pick(&[0, 1]);
        let slot = index(number);
        let member = self.draw.index(2);
        let Partition { owner, revoked, .. } = self.partitions[slot];

        match self.draw.below(50) {
            0..15 if !revoked => return self.read(number),
            15..28 => {
                let (offsets, work) = &mut self.members[member];
                let Some((ticket, record, _)) = offsets.take(self.now) else { return Ok(()) };
                let partition = &self.partitions[index(record.partition)];
                work.push((ticket, record, partition.assignment));
                let owned = partition.owner == member && !partition.revoked;
                return require(owned, "I33", "a record of a revoked partition was handed out");
            }
            28..41 => return self.conclude(member, faulty),
            41..45 => {
                let commits = self.members[member].0.commits();
                if faulty && self.draw.chance(30) {
                    self.members[member].0.commit_failed();
                    // The broker may have stored the offsets although its answer was lost.
                    if self.draw.chance(70) {
                        return Ok(());
                    }
                }
                return commits.into_iter().try_for_each(|commit| self.commit(commit));
            }
            45 if faulty => {
                self.members[owner].0.revoke(number);
                self.partitions[slot].revoked = true;
            }
            46..49 if revoked => {
                // A member that the group has already removed cannot commit.
                let last = self.members[owner].0.release(number).filter(|_| self.draw.chance(70));
                last.map_or(Ok(()), |commit| self.commit(commit))?;
                self.assign(number);
            }
            49 if faulty && self.draw.chance(50) => {
                self.members[member] = (Offsets::new(RECORDS_MAX, BYTES_MAX), Vec::new());
                for number in [0, 1] {
                    if self.partitions[index(number)].owner == member {
                        self.assign(number);
                    }
                }
            }
            _ => {}
        }
        Ok(())
    }

    /// Gives a partition to either member, which may be its previous owner.
    fn assign(&mut self, number: i32) {
        let partition = &mut self.partitions[index(number)];
        let Partition { assignment, committed, .. } = *partition;
        let owner = self.draw.index(2);
        let cursor = committed.unwrap_or(0);
        *partition =
            Partition { owner, assignment: assignment + 1, cursor, committed, ..Partition::default() };
        self.members[owner].0.assign(number, committed);
    }

    fn read(&mut self, number: i32) -> Result<(), Broken> {
        let slot = index(number);
        let Partition { owner, cursor, .. } = self.partitions[slot];
        let offsets = &mut self.members[owner].0;
        if offsets.intake(self.now) != Intake::Read {
            return Ok(());
        }
        let owned = self.partitions.iter().filter(|partition| partition.owner == owner);
        let held = owned.flat_map(|partition| &partition.held);
        let within = held.clone().count() < RECORDS_MAX && held.copied().map(size).sum::<usize>() < BYTES_MAX;
        require(within, "I34", "a member read a record beyond its limits")?;
        let partition = &mut self.partitions[slot];
        if let Some(record) =
            self.records.range(Position::new(number, cursor)..Position::new(number, END)).next()
        {
            offsets.receive(*record, size(record.offset), *record);
            if self.draw.chance(10) {
                // A client may fetch a record twice around a pause.
                offsets.receive(*record, size(record.offset), *record);
            }
            partition.held.insert(record.offset);
            partition.cursor = record.offset + 1;
        } else {
            offsets.advance(Position::new(number, END));
        }
        Ok(())
    }

    /// Finishes or retries any one of the member's deliveries.
    fn conclude(&mut self, member: usize, faulty: bool) -> Result<(), Broken> {
        let (offsets, work) = &mut self.members[member];
        if work.is_empty() {
            return Ok(());
        }
        let (ticket, record, assignment) = work.swap_remove(self.draw.index(work.len()));
        let partition = &mut self.partitions[index(record.partition)];
        let current = assignment == partition.assignment;
        let stale = offsets.is_stale(&ticket);
        require(stale == (!current || partition.revoked), "I33", "a receipt was wrong about being stale")?;
        let result = if (faulty || stale) && self.draw.chance(30) {
            offsets.retry(ticket, self.now.plus(Duration::from_secs(self.draw.below(3))))
        } else {
            self.unfinished.remove(&record);
            partition.held.retain(|offset| !current || *offset != record.offset);
            offsets.finish(ticket)
        };
        require(result.is_ok() == current, "I33", "a receipt's validity did not follow its assignment")
    }

    fn commit(&mut self, commit: Position) -> Result<(), Broken> {
        let earlier = self.partitions[index(commit.partition)].committed.replace(commit.offset);
        let passed = self.unfinished.range(Position::new(commit.partition, 0)..commit).next();
        require(passed.is_none(), "I32", "a commit passed an unfinished record")?;
        require(earlier <= Some(commit.offset), "I32", "a commit moved the offset back")
    }
}
