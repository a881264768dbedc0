//! Runs a program under callgrind, and reads the profile. The format is described in
//! <https://valgrind.org/docs/manual/cl-format.html>.

use std::fs;
use std::path::Path;
use std::process::Command;

use anyhow::{Context, Result, ensure};

/// The allocating functions of the C library.
const LIBC_ALLOCATORS: [&str; 6] =
    ["malloc", "calloc", "realloc", "posix_memalign", "aligned_alloc", "memalign"];

/// The prefixes of mimalloc's functions. It has many that allocate, and its releases add more.
const MIMALLOC_PREFIXES: [&str; 2] = ["mi_", "_mi_"];

#[derive(Clone, Copy, Debug, Default, PartialEq)]
pub struct Counts {
    pub instructions: u64,
    pub allocations: u64,
}

impl Counts {
    /// Returns the difference, or `None` if a count of `other` is higher.
    pub fn above(self, other: Self) -> Option<Self> {
        Some(Self {
            instructions: self.instructions.checked_sub(other.instructions)?,
            allocations: self.allocations.checked_sub(other.allocations)?,
        })
    }
}

/// Returns a command that writes `profile`. The caller appends the program and its arguments.
pub fn command(profile: &Path) -> Command {
    let mut valgrind = Command::new("valgrind");
    // Valgrind runs one thread at a time. Without fair scheduling, a busy thread can starve the others.
    valgrind.args(["--tool=callgrind", "--quiet", "--fair-sched=yes", "--compress-strings=no"]);
    valgrind.arg(format!("--callgrind-out-file={}", profile.display()));
    valgrind
}

pub fn read(profile: &Path) -> Result<Counts> {
    let counts = fs::read_to_string(profile).map_err(Into::into).and_then(|text| parse(&text));
    counts.with_context(|| format!("cannot read the profile {}", profile.display()))
}

fn parse(profile: &str) -> Result<Counts> {
    let mut counts = Counts::default();
    let mut caller = "";
    let mut callee = "";
    for line in profile.lines() {
        if let Some(name) = line.strip_prefix("fn=") {
            caller = name;
        } else if let Some(name) = line.strip_prefix("cfn=") {
            callee = name;
        } else if let Some(calls) = line.strip_prefix("calls=") {
            if allocates(callee) && !allocates(caller) && !is_in_mimalloc(caller) {
                counts.allocations += first_number(calls)?;
            }
        } else if let Some(totals) = line.strip_prefix("totals:") {
            counts.instructions += first_number(totals)?;
        }
    }
    ensure!(counts.instructions > 0, "the total of instructions is missing");
    ensure!(counts.allocations > 0, "no known allocator was called; use a binary that has its symbols");
    Ok(counts)
}

fn allocates(function: &str) -> bool {
    // A name may end in a symbol version (`@@GLIBC_2.2.5`) or a recursion depth (`'2`).
    let name = function.split(['@', '\'']).next().unwrap_or(function);
    LIBC_ALLOCATORS.contains(&name) || (is_in_mimalloc(name) && name.contains("alloc"))
}

fn is_in_mimalloc(function: &str) -> bool {
    MIMALLOC_PREFIXES.iter().any(|prefix| function.starts_with(prefix))
}

fn first_number(text: &str) -> Result<u64> {
    let word = text.split_whitespace().next().unwrap_or_default();
    word.parse().with_context(|| format!("`{word}` is not a count"))
}

#[cfg(test)]
mod tests {
    use super::*;

    #[test]
    fn an_allocation_inside_an_allocator_is_counted_once() {
        let profile = "fn=main\ncfn=realloc\ncalls=3 0\ncfn=mi_wmalloc_small'2\ncalls=4 0\ncfn=free\ncalls=7 0\n\
            fn=realloc\ncfn=malloc\ncalls=3 0\nfn=mi_free\ncfn=_mi_os_alloc\ncalls=1 0\ntotals: 900\n";
        assert_eq!(parse(profile).unwrap(), Counts { instructions: 900, allocations: 7 });
    }

    #[test]
    fn a_profile_without_a_known_allocator_is_rejected() {
        assert!(parse("fn=main\ncfn=0x1234\ncalls=3 0\ntotals: 900\n").is_err());
    }
}
