//! Generates `docs/reference/cli.md` from the help of the commands.

use std::{env, fmt::Write as _, fs, path::Path};

use clap::{Arg, Command, CommandFactory as _};

use super::{Arguments, EXIT_CODES, GROUPS};

fn row(argument: &Arg) -> String {
    let help = argument.get_long_help().or_else(|| argument.get_help());
    let mut meaning = help.map_or_default(ToString::to_string).replace('\n', " ");
    if argument.get_action().takes_values() {
        let choices: Vec<_> = argument
            .get_possible_values()
            .iter()
            .map(|value| format!("`{}`", value.get_name()))
            .collect();
        if !choices.is_empty() {
            write!(meaning, " (one of {})", choices.join(", ")).unwrap();
        }
        if let [default] = argument.get_default_values() {
            write!(meaning, " (default `{}`)", default.display()).unwrap();
        }
    }
    let short = argument
        .get_short()
        .map_or_default(|letter| format!("`-{letter}`, "));
    format!(
        "| {short}`{}` | {} |\n",
        argument.to_string().replace('|', r"\|"),
        meaning.replace('|', r"\|")
    )
}

fn table(command: &Command, of_globals: bool) -> String {
    let shown = command
        .get_arguments()
        .filter(|argument| !argument.is_hide_set() && argument.get_id() != "help");
    let rows: String = shown
        .filter(|argument| argument.is_global_set() == of_globals)
        .map(row)
        .collect();
    if rows.is_empty() {
        rows
    } else {
        format!("\n| argument | meaning |\n|---|---|\n{rows}")
    }
}

fn describe(command: &Command, name: &str, page: &mut String) {
    let about = command
        .get_long_about()
        .or_else(|| command.get_about())
        .unwrap();
    let usage = command
        .clone()
        .render_usage()
        .to_string()
        .replace("Usage: ", "");
    write!(
        page,
        "\n### {name}\n\n```text\n{usage}\n```\n\n{about}\n{}",
        table(command, false)
    )
    .unwrap();
    for inner in command.get_subcommands() {
        describe(inner, &format!("{name} {}", inner.get_name()), page);
    }
}

#[test]
fn the_reference_has_the_help_of_each_command() {
    let mut plugin = Arguments::command();
    plugin.build();
    let mut page = format!(
        "# kubectl hanse\n\n<!-- Generated from the plugin's help by `.ci/run fix`. -->\n\n{EXIT_CODES} Each command has these options:\n{}",
        table(&plugin, true)
    );
    for (heading, names) in GROUPS {
        writeln!(page, "\n## {heading}").unwrap();
        for name in names {
            describe(plugin.find_subcommand(name).unwrap(), name, &mut page);
        }
    }
    let file = Path::new(env!("CARGO_MANIFEST_DIR")).join("../../docs/reference/cli.md");
    if env::var_os("UPDATE_MANIFESTS").is_some() {
        fs::write(&file, &page).unwrap();
    }
    assert!(
        fs::read_to_string(file).unwrap() == page,
        "docs/reference/cli.md is stale; run `.ci/run fix`"
    );
}
