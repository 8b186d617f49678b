use clap::{Args, Parser};
use serde::Serialize;
use zookeeper_blocking::{ClientTransaction, Error, OpResult, Version};

use super::create::Create;
use super::rm::check_delete_path;
use crate::context::Context;
use crate::failure::Failure;
use crate::files::line_source::Lines;
use crate::nodes::input::{DataArgs, max_data};
use crate::script;
use crate::script::mistakes::Origin;
use crate::text::path_argument::LenientPath;

/// Apply several writes as one transaction: all of them or none
///
/// Each line is one operation: `create [OPTIONS] PATH [DATA]`, `set [-v VERSION] PATH DATA`, `rm
/// [-v VERSION] PATH`, or `check PATH VERSION`.
///
/// All operations are sent in one request. That request may have up to 1 MiB, unless --max-buffer
/// raises the limit. zkctl reads up to 100,000 lines. It reads up to 64 MiB of lines and up to 64
/// MiB of data, or as much as --max-buffer if that is larger.
#[derive(Args, Debug)]
#[command(after_long_help = script::SYNTAX)]
pub(crate) struct Txn {
    /// The file with the operations, or - for stdin
    #[arg(default_value = "-")]
    file: String,
}

#[derive(Parser, Debug)]
#[command(name = "txn", no_binary_name = true)]
enum Operation {
    Create(Create),
    Set {
        path: String,
        #[arg(allow_hyphen_values = true)]
        data: String,
        #[command(flatten)]
        input: DataArgs,
        #[arg(short = 'v', long)]
        version: Option<i32>,
    },
    Rm(Deletion),
    #[command(hide = true)]
    Delete(Deletion),
    Check {
        path: LenientPath,
        version: i32,
    },
}

#[derive(Args, Debug)]
struct Deletion {
    path: String,
    #[arg(short = 'v', long)]
    version: Option<i32>,
}

/// More lines than fit into the default request limit of 1 MiB.
const MAX_LINES: usize = 100_000;

/// What happened to a node.
#[derive(Serialize)]
struct ResultRecord<'a> {
    operation: &'static str,
    path: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
}

impl Txn {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        // The file stays open, so that no line reads the exhausted stdin as empty data.
        let mut file = Lines::open(&self.file)?;
        let limit = max_data(context);
        let texts = read(&mut file, limit)?;
        let session = context.client()?.session()?;
        let mut transaction = session.transaction();
        let mut has_ephemeral_node = false;
        let mut parser = script::Parser::<Operation>::new(Origin::Script);
        let mut lines = Vec::new();
        let mut size = 0;
        for (number, text) in texts {
            let at_line = |failure: Failure| failure.at_line(number);
            let words = script::words(&text).map_err(at_line)?;
            if words.is_empty() {
                continue;
            }
            let operation =
                parser.parse(words).map_err(|error| at_line(script::failure(&error)))?;
            has_ephemeral_node |= matches!(&operation, Operation::Create(it) if it.ephemeral);
            let added;
            let path = operation.path(context);
            (transaction, added) =
                operation.add_to(transaction, &path, context).map_err(at_line)?;
            size += added;
            check_size(size, limit)?;
            lines.push((number, path));
        }
        let results = transaction.commit().map_err(|error| match error {
            Error::Transaction { index, .. } => {
                let number = lines.get(index).map_or(0, |(number, _)| *number);
                Failure::from(error).at_line(number)
            }
            error => error.into(),
        })?;
        if has_ephemeral_node {
            context.pin(session.clone());
        }
        for (result, (_, path)) in results.iter().zip(&lines) {
            let (operation, path, version) = match result {
                OpResult::Created(created) => ("create", &created.path, None),
                OpResult::DataSet(stat) => ("set", path, Some(stat.version)),
                OpResult::Deleted => ("rm", path, None),
                _ => ("check", path, None),
            };
            let record = ResultRecord { operation, path, version };
            context.output.record(&record, format_args!("{operation} {path}"))?;
        }
        Ok(())
    }
}

/// Reads all lines first, so that input without an end is refused at once.
fn read(file: &mut Lines, limit: usize) -> Result<Vec<(usize, String)>, Failure> {
    let mut size = 0;
    let within_limits = |line: Result<(usize, String), Failure>| {
        let (number, text) = line?;
        size += text.len();
        if number > MAX_LINES {
            return Err(Failure::usage(format!("a transaction has at most {MAX_LINES} lines")));
        }
        check_size(size, limit).map(|()| (number, text))
    };
    file.map(within_limits).collect()
}

fn check_size(size: usize, limit: usize) -> Result<(), Failure> {
    if size > limit {
        return Err(Failure::usage(format!("a transaction has at most {} MiB", limit >> 20)));
    }
    Ok(())
}

impl Operation {
    fn path(&self, context: &Context) -> String {
        match self {
            Self::Create(create) => context.path(&create.path),
            Self::Rm(deletion) | Self::Delete(deletion) => context.path(&deletion.path),
            Self::Set { path, .. } => context.path(path),
            Self::Check { path, .. } => context.path(path),
        }
    }

    /// Adds the operation to the transaction. Also returns the size of its data.
    fn add_to<'a>(
        self,
        transaction: ClientTransaction<'a>,
        path: &str,
        context: &Context,
    ) -> Result<(ClientTransaction<'a>, usize), Failure> {
        let path = path.to_owned();
        let expected = |version: Option<i32>| version.map_or(Version::Any, Version::from);
        Ok(match self {
            Self::Create(create) if create.parents => {
                return Err(Failure::usage("-p is not possible in a transaction"));
            }
            Self::Create(create) if create.ephemeral && !context.is_line => {
                return Err(Failure::usage(
                    "the node of -e would be deleted immediately; see `zkctl batch`",
                ));
            }
            Self::Create(create) => {
                let (create, size) = create.operation(context)?;
                (transaction.op(create), size)
            }
            Self::Set { data, input, version, .. } => {
                let (data, version) = input.read_new_data(context, &data, &path, version)?;
                let size = data.len();
                (transaction.set_data(path, data, version), size)
            }
            Self::Rm(deletion) => (transaction.delete(path, expected(deletion.version)), 0),
            Self::Delete(deletion) => {
                check_delete_path(&deletion.path)?;
                (transaction.delete(path, expected(deletion.version)), 0)
            }
            Self::Check { version, .. } => (transaction.check(path, version), 0),
        })
    }
}
