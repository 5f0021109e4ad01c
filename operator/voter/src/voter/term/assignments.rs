//! Splits a plan into commands, each within the limits for rows and bytes.

use hanse_core::{
    command::{MAX_COMMAND_BYTES, PlacementChange},
    state::MAX_PLAN_ROWS,
};

/// The maximum bytes of one command's rows. The rest of the command, its field names and the basis
/// of the plan, takes less than 200 bytes.
const MAX_BYTES: usize = MAX_COMMAND_BYTES - 1_024;

/// Yields the rows of each command, in the order of the plan. A row that is too large for any
/// command gets a command of its own, so that the ledger rejects no other row with it.
pub(super) fn of(mut plan: &[PlacementChange]) -> impl Iterator<Item = &[PlacementChange]> {
    std::iter::from_fn(move || {
        if plan.is_empty() {
            return None;
        }
        let (rows, rest) = plan.split_at(first(plan));
        plan = rest;
        Some(rows)
    })
}

/// Returns the number of rows in the next command, at least one. The rows of a workload stay in one
/// command if they fit, because more urgent decisions may come between two commands.
fn first(plan: &[PlacementChange]) -> usize {
    let mut bytes = 0;
    let fitting = plan.iter().take(MAX_PLAN_ROWS).take_while(|row| {
        bytes += encoded_bytes(row);
        bytes <= MAX_BYTES
    });
    let most = fitting.count().max(1);
    let Some(next) = plan.get(most) else {
        return most;
    };
    let before = plan[..most].iter().rev();
    let divided = before.take_while(|row| row.workload == next.workload);
    match most - divided.count() {
        0 => most,
        whole => whole,
    }
}

/// The bytes of a row in a command, with the comma after it.
fn encoded_bytes(row: &PlacementChange) -> usize {
    // The types of hanse-core have string keys and no fallible serialisers.
    serde_json::to_vec(row).unwrap_or_default().len() + 1
}

#[cfg(test)]
mod tests {
    use hanse_core::{
        command::Command,
        id::{Digest, Generation},
        reason::Reason,
        state::Basis,
    };

    use super::*;

    /// Returns a row for `workload` whose reason has a message of `bytes` bytes.
    fn row(workload: usize, bytes: usize) -> PlacementChange {
        PlacementChange {
            workload: format!("acme/shop/w{workload}").parse().unwrap(),
            workload_generation: Generation(1),
            member: "acme-1".parse().unwrap(),
            member_generation: Generation(1),
            share: None,
            surge: None,
            prepared: false,
            reason: Reason::MemberExcluded {
                member: "acme-2".parse().unwrap(),
                message: "x".repeat(bytes),
            },
        }
    }

    /// Returns the number of rows in each command, and asserts that the commands add up to the
    /// plan.
    fn counts(plan: &[PlacementChange]) -> Vec<usize> {
        let all: Vec<_> = of(plan).collect();
        assert_eq!(all.concat(), plan);
        all.into_iter().map(<[_]>::len).collect()
    }

    #[test]
    fn a_command_has_only_so_many_rows() {
        let plan: Vec<_> = (0..=2 * MAX_PLAN_ROWS).map(|at| row(at, 0)).collect();
        assert_eq!(counts(&plan), [MAX_PLAN_ROWS, MAX_PLAN_ROWS, 1]);
        assert!(counts(&[]).is_empty());
    }

    #[test]
    fn a_command_is_never_too_large_unless_one_row_is() {
        let plan: Vec<_> = (0..200).map(|at| row(at, 18_000)).collect();
        let basis = Basis {
            index: u64::MAX,
            head: Digest([0xff; 32]),
        };
        for rows in of(&plan) {
            let command = Command::Assign {
                changes: rows.to_vec(),
                basis: Some(basis),
            };
            assert!(serde_json::to_vec(&command).unwrap().len() <= MAX_COMMAND_BYTES);
        }
        assert_eq!(counts(&plan), [57, 57, 57, 29]);
        let plan = [row(1, 9), row(2, 9), row(3, MAX_COMMAND_BYTES), row(4, 9)];
        assert_eq!(counts(&plan), [2, 1, 1]);
    }

    #[test]
    fn the_rows_of_a_workload_stay_together_where_one_command_can_have_them() {
        let half = MAX_BYTES / 2;
        let plan = [row(1, 9), row(2, half), row(2, half), row(3, 9)];
        assert_eq!(counts(&plan), [1, 1, 2]);
        let third = MAX_BYTES / 3;
        let plan = [row(1, third), row(1, 9), row(2, third), row(2, third)];
        assert_eq!(counts(&plan), [2, 2]);
    }
}
