//! Extracts the code of the pages that needs other crates, so that the tests run it as it is printed.
//! `tests/older-libraries` uses this file too.

use std::{env, error::Error, fs, path::Path};

fn main() -> Result<(), Box<dyn Error>> {
    for (name, page, heading) in [
        ("database-libraries", "docs/reference/database-libraries.md", "# Other database libraries"),
        ("sentry", "docs/recipes/record-a-failure.md", "## Report dead letters to Sentry"),
        ("diesel-async-call", "examples/adapters/README.md", "## diesel-async 0.8"),
        ("sea-orm-call", "examples/adapters/README.md", "## SeaORM 1.1"),
    ] {
        let path = format!("../../{page}");
        println!("cargo::rerun-if-changed={path}");
        let page = fs::read_to_string(path)?;
        let (_, rest) = page.split_once(heading).ok_or(heading)?;
        let level = heading.split(' ').next().unwrap_or_default();
        let section = rest.split(&format!("\n{level} ")).next().unwrap_or_default();
        let code: String =
            section.split("```").filter_map(|block| block.strip_prefix("rust,ignore")).collect();
        fs::write(Path::new(&env::var("OUT_DIR")?).join(format!("{name}.rs")), code)?;
    }
    Ok(())
}
