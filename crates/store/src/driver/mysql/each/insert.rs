//! Merges a consumer's single-row INSERTs, one for each message of a batch, into multi-row INSERTs.
//!
//! Each value is still a bound parameter, so it keeps its type. The parent module decides whether merging is
//! safe.

use consign_core::declared::InsertShape;
use consign_core::value::Value;

use crate::driver::mysql::DIALECT;
use crate::driver::mysql::each::MergedStatement;
use crate::driver::rendered::Sql;
use crate::driver::session::query;
use crate::statement::packet::{self, weight_of};

#[derive(Debug)]
pub(super) struct InsertPlan {
    /// The statement up to and including `VALUES`.
    head: String,
    /// One row, such as `(?, ?)`.
    row: String,
}

impl InsertPlan {
    pub(super) fn new(shape: &InsertShape) -> Self {
        Self { head: shape.head.clone(), row: shape.row.clone() }
    }

    /// Returns the INSERTs in order. `values` has the parameter values of each message.
    pub(super) fn merge(&self, values: &[&[Value]]) -> Vec<MergedStatement> {
        let indexes: Vec<usize> = (0..values.len()).collect();
        // Both the statement text and the bound values must stay within the packet size.
        let weigh = |index: &usize| {
            let content = values[*index].iter().map(weight_of).sum();
            packet::weight(values[*index].len(), content).max(self.row.len() + ", ".len())
        };
        packet::pieces(&indexes, |remaining| packet::rows(remaining, weigh))
            .map(|operations| {
                let rows = vec![self.row.as_str(); operations.len()].join(", ");
                let text = Sql::written(DIALECT, format!("{} {rows}", self.head));
                let statement = query(&text).bind_all(operations.iter().flat_map(|&index| values[index]));
                MergedStatement { operations: operations.to_vec(), statement }
            })
            .collect()
    }
}
