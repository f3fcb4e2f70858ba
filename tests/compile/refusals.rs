//! Compile errors, with one file per mistake in `ui/<macro>/fail/`. Files named `pair_*` contain two related
//! mistakes.

use std::{fs, path::Path};

use crate::cases;

#[test]
#[rustversion::attr(not(stable(1.100)), ignore = "the snapshots have the wording of Rust 1.100")]
fn compile_errors_match_their_snapshots() {
    trybuild::TestCases::new().compile_fail("ui/*/fail/*.rs");
}

#[test]
fn one_mistake_is_one_error() {
    // A file with several errors declares the count in its first line: `// errors: 6`.
    for case in cases("fail") {
        let wanted = match first_line(&case).strip_prefix("// errors: ") {
            Some(count) => count.trim().parse().expect("a number of errors"),
            None => 1,
        };
        let shown = fs::read_to_string(case.with_extension("stderr")).expect("every case has its snapshot");
        let errors = shown.lines().filter(|line| line.starts_with("error")).count();
        assert_eq!(errors, wanted, "{}:\n{shown}", case.display());
        assert!(!shown.lines().any(|line| line.starts_with("warning")), "{}:\n{shown}", case.display());
    }
}

#[test]
fn macro_errors_do_not_underline_the_whole_attribute() {
    // Errors must point at the bad token rather than the whole derive or attribute.
    for case in cases("fail") {
        let shown = fs::read_to_string(case.with_extension("stderr")).expect("every case has its snapshot");
        // Errors with a code come from rustc.
        for error in shown.split("\n\n").filter(|block| block.starts_with("error: ")) {
            let underlined = error.lines().nth(3).unwrap_or_default();
            let is_whole = ["#[derive(", "#[handler]"].iter().any(|whole| underlined.contains(whole));
            assert!(!is_whole || error.contains("future"), "{}:\n{error}", case.display());
        }
    }
}

fn first_line(case: &Path) -> String {
    let source = fs::read_to_string(case).expect("the case is there");
    source.lines().next().unwrap_or_default().to_owned()
}
