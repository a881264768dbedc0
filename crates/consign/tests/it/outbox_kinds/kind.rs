//! The kinds of outbox, and the sets of them on which behaviours run.

use super::site::Product;

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Mode {
    Competing,
    Ordered,
    Exclusive,
    /// A source table whose rows are deleted.
    AppendOnly,
    /// A source table with a sent marker.
    Marker,
    OrderedMarker,
    /// An ordered source table whose rows are deleted.
    OrderedDeleted,
}

/// The column by which a source table is read. In exclusive mode, it stands for the order index.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub enum Sequence {
    /// A number that the database assigns to each row of the table.
    Serial,
    /// A number that starts at 1 for each key.
    Version,
}

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub struct Kind {
    pub mode: Mode,
    pub sequence: Option<Sequence>,
}

impl Kind {
    /// Returns whether a leader claims the rows, as in a retry table.
    pub fn lacks_order_index(self) -> bool {
        self == Self { mode: Mode::Exclusive, sequence: None }
    }

    /// Returns a name that is valid for a table.
    pub fn name(self) -> String {
        let sequence = self.sequence.map(|sequence| format!("_by_{sequence:?}")).unwrap_or_default();
        format!("{:?}{sequence}", self.mode).to_lowercase()
    }

    pub fn runs_on(self, product: Product) -> bool {
        self.mode != Mode::Exclusive || product != Product::Sqlite
    }

    pub fn is_source_table(self) -> bool {
        !matches!(self.mode, Mode::Competing | Mode::Ordered | Mode::Exclusive)
    }

    pub fn deletes_rows(self) -> bool {
        matches!(self.mode, Mode::AppendOnly | Mode::OrderedDeleted)
    }

    /// Returns whether an event that fails holds back the later events of its key.
    pub fn is_ordered_mode(self) -> bool {
        matches!(self.mode, Mode::Ordered | Mode::OrderedMarker | Mode::OrderedDeleted)
    }

    /// Returns whether the healthy events of a key first arrive in their order.
    pub fn keeps_order(self) -> bool {
        self.is_ordered_mode() || self.sequence.is_some()
    }
}

/// One kind for each mode.
pub fn each_mode() -> Vec<Kind> {
    let plain = [Mode::Competing, Mode::Ordered, Mode::Exclusive, Mode::AppendOnly];
    let serial = [Mode::Exclusive, Mode::Marker, Mode::OrderedMarker, Mode::OrderedDeleted];
    let plain = plain.map(|mode| Kind { mode, sequence: None });
    plain.into_iter().chain(serial.map(|mode| Kind { mode, sequence: Some(Sequence::Serial) })).collect()
}

/// The modes in which the application's row stays in its table until, and after, it is sent.
pub fn modes_that_keep_rows() -> Vec<Kind> {
    each_mode().into_iter().filter(|kind| !kind.deletes_rows()).collect()
}

/// Each mode, and each kind of source table with each sequence.
pub fn each_mode_and_sequence() -> Vec<Kind> {
    let mut kinds: Vec<Kind> =
        each_mode().into_iter().filter(|kind| kind.sequence.is_none() || !kind.is_source_table()).collect();
    for mode in [Mode::AppendOnly, Mode::Marker, Mode::OrderedMarker, Mode::OrderedDeleted] {
        kinds.extend(
            [Sequence::Serial, Sequence::Version].map(|sequence| Kind { mode, sequence: Some(sequence) }),
        );
    }
    kinds
}

pub fn kinds_that_keep_order() -> Vec<Kind> {
    each_mode_and_sequence().into_iter().filter(|kind| kind.keeps_order()).collect()
}
