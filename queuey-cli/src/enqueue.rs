//! `enqueue`, which only an application's own command line can run.

use std::{
    fs::File,
    io,
    path::{Path, PathBuf},
};

use clap::{Args, builder::NonEmptyStringValueParser};
use queuey_core::{
    __private::{JobReader, job_readers},
    Backend, Envelope,
    backend::format_error_chain,
    raw_json::{members, pointer},
    store::add_tag,
};
use queuey_ops::as_utf8;
use serde_json::{Value, json};

use crate::{Context, Exit, Failure, Result, output::sanitize_line};

#[derive(Debug, Args)]
pub(crate) struct EnqueueArgs {
    /// The name of the job type, such as emails.send
    #[arg(value_name = "TYPE")]
    job_type: String,
    /// The payload, such as '{"to":"ada"}'
    #[arg(value_name = "JSON", allow_negative_numbers = true, required_unless_present = "file")]
    new_payload: Option<String>,
    /// Read the payload from this file; `-` is standard input
    #[arg(long, value_name = "FILE", conflicts_with = "new_payload")]
    file: Option<PathBuf>,
    /// Give the job this tag. Can be repeated
    #[arg(long, value_name = "TAG", value_parser = NonEmptyStringValueParser::new())]
    tag: Vec<String>,
    /// Choose the job type of this queue, if several have the same name
    #[arg(long, value_name = "QUEUE")]
    queue: Option<String>,
    /// Enqueue a job with `unique` without its key, so that it may run beside an equal job
    #[arg(long)]
    ignore_unique: bool,
    /// Only check the payload
    #[arg(long)]
    dry_run: bool,
}

pub(crate) async fn run(args: &EnqueueArgs, context: &Context) -> Result<Exit> {
    let reader = find_type(args, context).map_err(|why| Failure::new(Exit::Usage, sanitize_line(&why)))?;
    let payload = read_json(args.new_payload.as_deref(), args.file.as_deref())?;
    let mut job = read(reader, payload.trim()).map_err(|why| {
        Failure::new(Exit::Usage, sanitize_line(&format!("the payload doesn't fit `{}`: {why}", reader.name)))
    })?;
    args.tag.iter().for_each(|tag| add_tag(&mut job, tag));
    job.check()?;
    if reader.is_unique && !args.ignore_unique {
        let why =
            format!("`{}` is unique, and this command takes no key: pass `--ignore-unique`", reader.name);
        return Err(Failure::new(Exit::Refused, why));
    }
    let mut object = json!({ "dry_run": args.dry_run, "type": job.job_type, "queue": job.queue, "id": null });
    let description = sanitize_line(&format!("{} {} to {}", job.job_type, job.payload, job.queue));
    if args.dry_run {
        context.output.report(&format!("would enqueue {description}"), &object)?;
        return Ok(Exit::Done);
    }
    context.ensure_confirmable("enqueuing a job")?;
    let backend = context.connect().await?;
    context.confirm(&format!("Enqueue {description}?")).await?;
    let queues = context.known_queues.iter().filter(|queue| queue.name == job.queue).take(1).cloned();
    backend.declare(&Vec::from_iter(queues)).await?;
    backend.publish(&job, None).await?;
    object["id"] = json!(job.job_id);
    context.output.report(&format!("enqueued job {} to {}", job.job_id, job.queue), &object)?;
    Ok(Exit::Done)
}

/// Returns the text of `file`, or otherwise of `argument`. The file `-` is standard input.
pub(crate) fn read_json(argument: Option<&str>, file: Option<&Path>) -> Result<String> {
    let Some(path) = file else {
        // `"$(cat FILE)"` keeps the file's byte-order mark.
        return Ok(argument.unwrap_or_default().trim_start_matches('\u{feff}').to_owned());
    };
    let text = if path.as_os_str() == "-" {
        io::read_to_string(as_utf8(io::stdin()))
    } else {
        File::open(path).map(as_utf8).and_then(io::read_to_string)
    };
    text.map_err(|error| Failure::of_file(path, error))
}

fn find_type(args: &EnqueueArgs, context: &Context) -> Result<JobReader, String> {
    let is_known = |name: &str| context.known_queues.iter().any(|queue| queue.name == name);
    if job_readers(is_known).is_empty() {
        return Err("this program has no job types: add the command line to your application with `queuey::ops::main`".to_owned());
    }
    let mut all = job_readers(|name| is_known(name) && args.queue.as_ref().is_none_or(|queue| queue == name));
    all.sort_by_key(|reader| reader.name);
    match Vec::from_iter(all.iter().filter(|reader| reader.name == args.job_type))[..] {
        [reader] => Ok(*reader),
        [] => {
            let names = Vec::from_iter(all.iter().map(|reader| reader.name)).join(", ");
            Err(format!("there is no job type `{}`; the types are: {names}", args.job_type))
        }
        _ => Err("several job types have this name; choose one with `--queue`".to_owned()),
    }
}

/// Builds the job. Also refuses a field that the type ignores, because its name is probably mistyped.
fn read(reader: JobReader, json: &str) -> Result<Envelope, String> {
    let job = (reader.read)(json).map_err(|error| format_error_chain(&*error))?;
    let parse = |job: &Envelope| serde_json::from_str::<Value>(job.payload.get()).ok();
    let kept = parse(&job);
    let mut unvisited = vec![(Vec::new(), json)];
    while let Some((path, parent)) = unvisited.pop() {
        for (name, value) in members(parent).unwrap_or_default() {
            let path = [&path[..], &[name]].concat();
            // An alias or a skipped default is missing from the job too, but another value there has an effect.
            if parent.starts_with('{')
                && kept.as_ref().is_some_and(|kept| kept.pointer(&pointer(&path)).is_none())
                && (reader.read)(&with_other_value(json, value.get()))
                    .is_ok_and(|other| parse(&other) == kept)
            {
                return Err(format!("it has no field `{}`", path.join(".")));
            }
            unvisited.push((path, value.get()));
        }
    }
    Ok(job)
}

/// Replaces `value`, which is a slice of `json`.
fn with_other_value(json: &str, value: &str) -> String {
    let start = value.as_ptr().addr() - json.as_ptr().addr();
    format!(r#"{}[["another value"]]{}"#, &json[..start], &json[start + value.len()..])
}
