//! `kubectl hanse completion`: completes verbs, flags and their values in a shell.

use std::ffi::OsString;

use clap::{Args, Command, ValueEnum};
use clap_complete::Shell;

use crate::{failure::Failure, output::Streams};

const PROGRAM: &str = "kubectl-hanse";

/// kubectl runs this as `kubectl_complete-hanse` with the words that follow `kubectl hanse`.
const KUBECTL_HOOK: &str = "#!/bin/sh\nexec kubectl-hanse completion kubectl -- \"$@\"";

const SETUP: &str = "For `kubectl hanse`, in every shell in which kubectl completes:
  kubectl hanse completion kubectl | sudo install /dev/stdin /usr/local/bin/kubectl_complete-hanse

For `kubectl-hanse`:
  source <(kubectl-hanse completion bash)";

/// Print a script for shell completion.
#[derive(Debug, Args)]
#[command(after_help = SETUP)]
pub(crate) struct Completion {
    /// The shell or program to generate the script for.
    #[arg(value_enum)]
    shell: CompletionTarget,
    /// The words so far, from kubectl's hook. The last one is completed.
    #[arg(last = true, hide = true)]
    words: Vec<OsString>,
}

#[derive(Debug, Clone, Copy, ValueEnum)]
enum CompletionTarget {
    Kubectl,
    Bash,
    Zsh,
    Fish,
    Powershell,
}

/// `command` describes the whole command line.
pub(crate) fn run(
    mut command: Command,
    completion: &Completion,
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let shell = match completion.shell {
        CompletionTarget::Kubectl if completion.words.is_empty() => {
            return streams.answer_line(KUBECTL_HOOK);
        }
        CompletionTarget::Kubectl => return complete(&mut command, &completion.words, streams),
        CompletionTarget::Bash => Shell::Bash,
        CompletionTarget::Zsh => Shell::Zsh,
        CompletionTarget::Fish => Shell::Fish,
        CompletionTarget::Powershell => Shell::PowerShell,
    };
    let mut script = Vec::new();
    clap_complete::generate(shell, &mut command, PROGRAM, &mut script);
    // The generator for bash spells a hyphen in the program's name in two ways, and then finds no
    // verb's flags.
    let text = String::from_utf8_lossy(&script).replace("kubectl__subcmd__hanse", "kubectl__hanse");
    streams.answer_line(&text)
}

/// Writes one candidate in each line. Without any, the shell offers file names.
fn complete(
    command: &mut Command,
    words: &[OsString],
    streams: &mut Streams<'_>,
) -> Result<(), Failure> {
    let line = [&[PROGRAM.into()], words].concat();
    let candidates =
        clap_complete::engine::complete(command, line, words.len(), None).unwrap_or_default();
    candidates
        .iter()
        .try_for_each(|candidate| streams.answer_line(&candidate.get_value().to_string_lossy()))
}
