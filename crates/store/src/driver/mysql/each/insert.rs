//! Merges single-row INSERTs into a multi-row INSERT that binds every value exactly as before.

use consign_core::declared::InsertShape;
use consign_core::value::Value;

use crate::driver::mysql::DIALECT;
use crate::driver::mysql::each::Run;
use crate::driver::session::query;
use crate::statement::packet::{self, weight_of};
use crate::statement::rendered::Sql;

#[derive(Debug)]
pub(super) struct InsertPlan {
    head: String,
    row: String,
}

impl InsertPlan {
    pub(super) fn new(shape: &InsertShape) -> Self {
        Self { head: shape.head.clone(), row: shape.row.clone() }
    }

    pub(super) fn runs(&self, values: &[&[Value]]) -> Vec<Run> {
        let places: Vec<usize> = (0..values.len()).collect();
        // Both the statement text and the bound values must stay within the packet size.
        let weigh = |at: &usize| {
            let content = values[*at].iter().map(weight_of).sum();
            packet::weight(values[*at].len(), content).max(self.row.len() + 2)
        };
        packet::pieces(&places, |rest| packet::rows(rest, weigh))
            .map(|members| {
                let rows = vec![self.row.as_str(); members.len()].join(", ");
                let text = Sql::written(DIALECT, format!("{} {rows}", self.head));
                let statement = query(&text).bind_all(members.iter().flat_map(|&at| values[at]));
                Run { members: members.to_vec(), statement }
            })
            .collect()
    }
}
