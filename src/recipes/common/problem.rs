//! The lasting problems that recipes log, each with its cure. `guide::monitoring` lists them.

#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(crate) struct Problem {
    pub(super) summary: &'static str,
    pub(super) cure: &'static str,
}

impl Problem {
    pub(crate) const BAD_MAXIMUM: Self = Self {
        summary: "the maximum is no number",
        cure: "Each handle uses its own maximum until `Semaphore::set_max` stores one",
    };
    pub(crate) const BAD_SETTING: Self = Self {
        summary: "the setting cannot be parsed",
        cure: "Correct the node's data; `Configuration::problem` has the parser's message",
    };
    pub(crate) const BAD_VALUE: Self = Self {
        summary: "the data is not a value",
        cure: "Correct the node's data, or delete the node",
    };
    pub(crate) const DELETED_SETTING: Self = Self {
        summary: "the setting was deleted",
        cure: "Create the node again before the process restarts",
    };
    pub(crate) const FAILING_WORK: Self = Self {
        summary: "the recipe cannot run",
        cure: "It keeps trying. Correct the cause, such as an ACL or a quota",
    };
    pub(crate) const FOREIGN_ITEMS: Self = Self {
        summary: "items of another kind are ignored",
        cure: "Use the same `QueueKind` in all programs",
    };
    pub(crate) const HELD_ITEM: Self = Self {
        summary: "the member has waited long for an item",
        cure: "It works on no item meanwhile. All members must have the same items, and \
               release their old shares",
    };
    pub(crate) const NEWER_LEASE: Self = Self {
        summary: "the lease has an unknown version",
        cure: "This client cannot take it. Delete the record if nobody uses the lease",
    };
    pub(crate) const NO_UPDATES: Self = Self {
        summary: "the copy gets no updates",
        cure: "Check the credentials, the ACL and the node's size",
    };
    pub(crate) const SKIPPED_RECORDS: Self = Self {
        summary: "discovery skips records",
        cure: "Write them in Curator's format and let this client read them, or delete them",
    };
    pub(crate) const SLOW_STOP: Self = Self {
        summary: "the work on an item does not stop",
        cure: "The item cannot move until the work returns. Check `Hold::should_stop` between steps",
    };
    pub(crate) const TAKEN_NAME: Self = Self {
        summary: "another session has had the name for long",
        cure: "Give each process its own name, or stop the other process",
    };
    pub(crate) const UNREAD_SETTING: Self = Self {
        summary: "the default is used for lack of a server",
        cure: "Check the connect string and the servers",
    };
    pub(crate) const UNREADABLE_NODES: Self = Self {
        summary: "unreadable nodes are left out",
        cure: "Correct their ACL or their data, or delete them",
    };
}

#[cfg(test)]
mod tests {
    #[test]
    fn guide_lists_each_problem() {
        let lines = include_str!("problem.rs").lines().map(str::trim);
        let summaries: Vec<_> = lines
            .filter_map(|line| line.strip_prefix("summary: \"")?.strip_suffix("\","))
            .collect();
        assert!(!summaries.is_empty());
        for summary in summaries {
            assert!(include_str!("../../guide/monitoring.md").contains(summary), "{summary}");
        }
    }
}
