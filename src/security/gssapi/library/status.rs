//! The status codes of the Kerberos library.

/// `OM_uint32`, as a major or minor status.
pub(super) type Status = u32;

/// `GSS_S_CONTINUE_NEEDED`, `GSS_S_FAILURE`, and the bits of a status that mean an error.
pub(super) const CONTINUE: Status = 1;
pub(super) const FAILURE: Status = 13 << 16;
pub(super) const ERROR_BITS: Status = 0xffff_0000;
