//! Why a command ended without success: the exit code, and a message that says what to do next.

pub(crate) mod login_hints;

use std::ffi::OsStr;
use std::fmt::Display;
use std::io;
use std::os::unix::process::ExitStatusExt;
use std::process::ExitStatus;

use zookeeper_blocking::{Code, Error, Phrase, RecipeError};

use crate::text::escape::Stderr;

#[derive(Debug)]
pub(crate) enum Failure {
    /// The answer is "no", which the exit code says: nothing is printed.
    No,
    /// The arguments are wrong.
    Usage(String),
    /// The server or the client refused an operation.
    Client(Error),
    /// A recursive delete has given up with this refusal, because it kept finding new nodes.
    Refilled(Error),
    /// The command itself refuses to continue, with one of the codes for the server's refusals.
    Refused { code: u8, why: String },
    /// A file, a terminal or a process failed.
    Io { what: String, error: io::Error },
    /// The reader of the output has gone, as in `zkctl ls / | head -1`, and nothing but output is
    /// lost. That is no error.
    BrokenPipe,
    /// The exit code of a child process, or the code that says why it did not run or finish.
    Child(u8),
    /// The command has not waited for others, or not long enough. The user has chosen the exit code.
    Conflict(u8),
    /// The exit code of failures that are printed already.
    Reported(u8),
    /// A line of a script has failed.
    Line { number: usize, why: Box<Self> },
    /// After this failure, the further lines of a script would act in the wrong place.
    EndsScript(Box<Self>),
    /// A command that was to be run could not be started.
    NotStarted { command: String, error: io::Error },
    /// A lock was lost, and the command that needed it was stopped.
    Lost { path: String, why: String },
    /// zkctl itself failed where the exit code would otherwise be a child's exit code.
    NotChild(Box<Self>),
}

impl Failure {
    pub(crate) fn usage(why: impl Into<String>) -> Self {
        Self::Usage(why.into())
    }

    pub(crate) fn io(what: impl Display, error: io::Error) -> Self {
        match error.kind() {
            io::ErrorKind::BrokenPipe => Self::BrokenPipe,
            _ => Self::Io { what: what.to_string(), error },
        }
    }

    /// Converts the exit status of a child process. A failure has the child's exit code, or 128
    /// plus the number of the fatal signal, as in a shell.
    pub(crate) fn of_child(status: ExitStatus) -> Result<(), Self> {
        if status.success() {
            return Ok(());
        }
        let code = status.code().or_else(|| status.signal().map(|signal| 128 + signal));
        Err(Self::Child(code.and_then(|code| u8::try_from(code).ok()).unwrap_or(125)))
    }

    /// Returns the failure of a command that a signal has ended, with a shell's exit code for it.
    pub(crate) fn of_signal(signal: i32) -> Self {
        Self::Child(u8::try_from(128 + signal).unwrap_or(125))
    }

    /// Converts an error of `delete_recursive`.
    pub(crate) fn of_recursive_delete(error: Error) -> Self {
        if error.code() == Some(Code::NotEmpty) { Self::Refilled(error) } else { error.into() }
    }

    pub(crate) fn ending_script(self) -> Self {
        Self::EndsScript(Box::new(self))
    }

    /// Adds the number of the line in a script that has failed.
    pub(crate) fn at_line(self, number: usize) -> Self {
        Self::Line { number, why: Box::new(self) }
    }

    pub(crate) fn not_started(command: &OsStr, error: io::Error) -> Self {
        Self::NotStarted { command: command.to_string_lossy().into(), error }
    }

    /// Returns the same failure with an exit code that cannot be mistaken for a child's exit code.
    pub(crate) fn not_child(self) -> Self {
        match self {
            Self::Client(Error::Invalid { .. }) => self,
            Self::Client(_) | Self::Io { .. } => Self::NotChild(Box::new(self)),
            other => other,
        }
    }

    /// Prints the message to stderr and returns the exit code.
    pub(crate) fn report(&self) -> u8 {
        if let Some(message) = self.message() {
            Stderr::print(format_args!("zkctl: {message}\n"));
        }
        self.exit_code()
    }

    /// The exit codes are part of the interface: `zkctl help exit-codes` lists them.
    pub(crate) fn exit_code(&self) -> u8 {
        match self {
            Self::BrokenPipe => 0,
            Self::No => NO,
            Self::Usage(_) => 2,
            Self::Client(error) | Self::Refilled(error) => exit_code_of(error),
            Self::Refused { code, .. } => *code,
            Self::Io { .. } => 125,
            Self::Line { why, .. } | Self::EndsScript(why) => why.exit_code(),
            Self::Child(code) | Self::Conflict(code) | Self::Reported(code) => *code,
            Self::NotStarted { error, .. } if error.kind() == io::ErrorKind::NotFound => 127,
            Self::NotStarted { .. } => 126,
            Self::Lost { .. } => LOST,
            Self::NotChild(_) => 125,
        }
    }

    /// Returns the message for the user, or `None` if the exit code is enough.
    pub(crate) fn message(&self) -> Option<String> {
        let message = self.cause()?;
        match login_hints::withheld() {
            Some(note) if self.may_lack_credentials() => Some(format!("{message}; {note}")),
            _ => Some(message),
        }
    }

    /// Returns the message without the hint at credentials that were not sent.
    pub(crate) fn cause(&self) -> Option<String> {
        match self {
            Self::EndsScript(why) => why.cause(),
            Self::No
            | Self::BrokenPipe
            | Self::Child(_)
            | Self::Conflict(_)
            | Self::Reported(_) => None,
            Self::Usage(why) | Self::Refused { why, .. } => Some(why.clone()),
            Self::Client(error) => Some(client_message(error)),
            Self::Refilled(error) => Some(format!(
                "{}: other clients keep creating nodes below it; stop them, and run the command again",
                error.at().map_or("", |at| &at.path)
            )),
            Self::Io { what, error } => Some(format!("{what}: {error}")),
            Self::Line { number, why } => Some(format!("line {number}: {}", why.message()?)),
            Self::NotStarted { command, error } => Some(format!("{command}: {error}")),
            Self::Lost { path, why } => {
                Some(format!("{path}: lost, and the command was stopped: {why}"))
            }
            Self::NotChild(why) => why.message(),
        }
    }

    /// Whether a login or a client's certificate might have prevented this failure.
    fn may_lack_credentials(&self) -> bool {
        match self {
            // A server that wants a certificate may just close the connection.
            Self::Client(Error::Connect { .. }) => true,
            Self::Client(_) | Self::Refused { .. } => self.exit_code() == NOT_ALLOWED,
            _ => false,
        }
    }
}

impl From<Error> for Failure {
    fn from(error: Error) -> Self {
        Self::Client(error)
    }
}

/// The exit code if the answer is "no".
pub(crate) const NO: u8 = 1;
/// The exit code if a node does not exist.
pub(crate) const NO_NODE: u8 = 3;
/// The exit code if a node exists already.
pub(crate) const EXISTS: u8 = 4;
/// The exit code if somebody else has changed or replaced a node.
pub(crate) const CHANGED: u8 = 6;
/// The exit code if the user may not do something.
pub(crate) const NOT_ALLOWED: u8 = 7;
/// The exit code if a lock, a leadership or a queue's item was lost.
pub(crate) const LOST: u8 = 124;

/// The exit code if a server cannot be reached.
pub(crate) const NO_CONNECTION: u8 = 8;

/// The exit code if a server cannot do something, or is configured not to.
pub(crate) const UNABLE: u8 = 10;

/// The end of a message that lists the settings that forbid writes.
pub(crate) const BY_NO_WRITES: &str = "by --no-writes, $ZKCTL_NO_WRITES or no_writes in a profile";

fn exit_code_of(error: &Error) -> u8 {
    match error {
        Error::Recipe { why: RecipeError::TimedOut { .. }, .. } => 1,
        Error::Invalid { .. } | Error::TooLarge { .. } => 2,
        Error::AuthFailed { .. } | Error::Recipe { why: RecipeError::HiddenAcl, .. } => NOT_ALLOWED,
        Error::Connect { .. } | Error::ConnectionLoss { .. } | Error::Timeout { .. } => {
            NO_CONNECTION
        }
        Error::SessionExpired { .. } | Error::Closed { .. } => 9,
        _ => match error.code() {
            Some(Code::NoNode) => NO_NODE,
            Some(Code::NodeExists) => EXISTS,
            Some(Code::NotEmpty) => 5,
            Some(Code::BadVersion) => CHANGED,
            Some(Code::NoAuth | Code::AuthFailed | Code::SessionClosedRequireSaslAuth) => {
                NOT_ALLOWED
            }
            Some(Code::SessionExpired) => 9,
            Some(Code::Unimplemented | Code::ReconfigDisabled | Code::NotReadOnly) => UNABLE,
            Some(Code::QuotaExceeded) => 11,
            _ => 125,
        },
    }
}

/// Describes the common refusals in terms of the command line, with what to do next. Other errors
/// keep the library's message.
fn client_message(error: &Error) -> String {
    if let Error::AuthFailed { .. } = error
        && let Some(hint) = login_hints::unusual_scheme()
    {
        return format!("{error}; {hint}");
    }
    if let Error::Recipe { why: RecipeError::HiddenAcl, at, .. } = error {
        return format!(
            "{}: the queue is protected, but you cannot see its ACL; use an account with ADMIN on \
             it, or name all its accounts with --acl",
            at.path
        );
    }
    if let Error::SessionExpired { .. } = error {
        return "the session has expired, and with it the ephemeral nodes".into();
    }
    if let Error::Recipe { why: RecipeError::LimitMismatch { stored, own, .. }, at, .. } = error {
        return format!(
            "{at}: the semaphore has {stored} leases; this handle was created with {own}. To change \
             the stored maximum, run `zkctl set PATH N`"
        );
    }
    if error.is_forbidden_write() {
        return format!("{error}, {BY_NO_WRITES}");
    }
    if let Some(message) = size_limit_message(error) {
        return message;
    }
    let (Some(code), Some(at)) = (error.code(), error.at()) else {
        return with_option_names(error.to_string());
    };
    let path = &at.path;
    // A transaction has none of these options.
    let advice = |text| if matches!(error, Error::Transaction { .. }) { "" } else { text };
    match code {
        Code::SessionClosedRequireSaslAuth => {
            "the server requires authentication: use --auth-file or $ZKCTL_AUTH, or addauth in the \
             shell"
                .into()
        }
        // The error is not about a node.
        _ if path.is_empty() => error.to_string(),
        Code::NoNode if at.op == "create" => {
            format!("{path}: the parent does not exist{}", advice(" (-p creates it)"))
        }
        Code::NoNode if at.op == "set_data" => {
            format!("{path}: no such node{}", advice(" (set -c creates it)"))
        }
        // The root always exists, so the missing node is the chroot of the connect string.
        Code::NoNode if &**path == "/" => {
            "the path at the end of the connect string does not exist (create -p creates it)".into()
        }
        Code::NoNode => format!("{path}: no such node"),
        Code::NodeExists => format!("{path}: the node exists already"),
        Code::NotEmpty => {
            format!("{path}: the node has children{}", advice(" (rm -r deletes them too)"))
        }
        Code::BadVersion => {
            format!("{path}: somebody else has changed the node: its version differs")
        }
        Code::NoChildrenForEphemerals => {
            format!("{path}: the parent is ephemeral, so it cannot have children")
        }
        _ => error.to_string(),
    }
}

/// Says how to raise the limit, if a request or a reply has exceeded it.
fn size_limit_message(error: &Error) -> Option<String> {
    const ADVICE: &str = "raise it with --max-buffer SIZE, or with max_buffer in the profile";
    let message = error.to_string();
    match error {
        Error::TooLarge { .. } => Some(format!("{message}; {ADVICE}")),
        _ if error.exceeds_max_request() => {
            let message = Phrase::MaxRequest.replace_in(&message, "the limit");
            Some(format!("{message}. If the servers' jute.maxbuffer is larger, {ADVICE}"))
        }
        _ => None,
    }
}

/// Replaces the library's advice with the options that have the same effect.
pub(crate) fn with_option_names(message: String) -> String {
    let password = format!(
        "{} (see --ca-password-file and --cert-password-file, or the passwords in the file of \
         --client-configuration)",
        Phrase::NoPassword
    );
    let options = [
        (Phrase::UseAnyVersion, "leave out --version"),
        (Phrase::CaFile, "--ca"),
        (Phrase::IdentityFiles, "--cert"),
        (Phrase::CaOnly, "zookeeper.ssl.hostnameVerification=false, for --client-configuration"),
        (Phrase::NoPassword, password.as_str()),
    ];
    options.iter().fold(message, |message, (phrase, option)| phrase.replace_in(&message, option))
}
