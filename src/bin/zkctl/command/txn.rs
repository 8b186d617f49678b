use clap::{Args, Parser};
use serde::Serialize;
use zookeeper_blocking::{ClientTransaction, Error, OpResult, Version};

use super::create::Create;
use crate::context::Context;
use crate::failure::Failure;
use crate::input::DataArgs;
use crate::script::{self, Script};

/// Write several nodes at once, or none of them
///
/// Each line is one of: create [OPTIONS] PATH [DATA], set [-v VERSION] PATH DATA, rm [-v VERSION]
/// PATH, check PATH VERSION. Quotes and comments are those of a shell.
#[derive(Args, Debug)]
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
    #[command(alias = "delete")]
    Rm {
        path: String,
        #[arg(short = 'v', long)]
        version: Option<i32>,
    },
    Check {
        path: String,
        version: i32,
    },
}

/// What happened to a node.
#[derive(Serialize)]
struct Done<'a> {
    operation: &'static str,
    path: &'a str,
    #[serde(skip_serializing_if = "Option::is_none")]
    version: Option<i32>,
}

impl Txn {
    pub(crate) fn run(self, context: &Context) -> Result<(), Failure> {
        let mut transaction = context.client()?.transaction();
        let mut lines = Vec::new();
        for line in Script::open(&self.file)? {
            let (number, words) = line?;
            let added = script::parse::<Operation>(&words).and_then(|operation| {
                let path = operation.path(context);
                Ok((operation.add_to(transaction, &path, context)?, path))
            });
            let path;
            (transaction, path) = added.map_err(|failure| failure.at_line(number))?;
            lines.push((number, path));
        }
        let results = transaction.commit().map_err(|error| match error {
            Error::Transaction { index, .. } => {
                let number = lines.get(index).map_or(0, |(number, _)| *number);
                Failure::from(error).at_line(number)
            }
            error => error.into(),
        })?;
        for (result, (_, path)) in results.iter().zip(&lines) {
            let (operation, path, version) = match result {
                OpResult::Created(created) => ("create", &created.path, None),
                OpResult::DataSet(stat) => ("set", path, Some(stat.version)),
                OpResult::Deleted => ("rm", path, None),
                _ => ("check", path, None),
            };
            let done = Done { operation, path, version };
            context.output.record(&done, format_args!("{operation} {path}"))?;
        }
        Ok(())
    }
}

impl Operation {
    fn path(&self, context: &Context) -> String {
        match self {
            Self::Create(create) => context.path(&create.path),
            Self::Set { path, .. } | Self::Rm { path, .. } | Self::Check { path, .. } => {
                context.path(path)
            }
        }
    }

    fn add_to<'a>(
        self,
        transaction: ClientTransaction<'a>,
        path: &str,
        context: &Context,
    ) -> Result<ClientTransaction<'a>, Failure> {
        let path = path.to_owned();
        let expected = |version: Option<i32>| version.map_or(Version::Any, Version::from);
        Ok(match self {
            Self::Create(create) if create.parents => {
                return Err(Failure::usage("-p is not possible in a transaction"));
            }
            Self::Create(create) if create.ephemeral && !context.is_line => {
                return Err(Failure::usage(
                    "the node of -e would be deleted at once; see `zkctl batch`",
                ));
            }
            Self::Create(create) => transaction.op(create.operation(context)?),
            Self::Set { data, input, version, .. } => {
                transaction.set_data(path, input.read(&data)?, expected(version))
            }
            Self::Rm { version, .. } => transaction.delete(path, expected(version)),
            Self::Check { version, .. } => transaction.check(path, version),
        })
    }
}
