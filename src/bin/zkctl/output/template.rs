//! The templates of `--format`: `{path}\t{version}`.

use std::io;
use std::str::FromStr;

use serde_json::Value;

#[derive(Clone, Debug)]
pub(crate) struct Template(Vec<Part>);

#[derive(Clone, Debug)]
enum Part {
    Text(String),
    /// The name of a field, which may be nested: `version` finds `stat.version`.
    Field(String),
}

impl FromStr for Template {
    type Err = String;

    /// Parses `{field}` and the escapes `\t \n \r \0 \\ \{ \}`.
    fn from_str(template: &str) -> Result<Self, String> {
        let mut parts = Vec::new();
        let mut text = String::new();
        let mut chars = template.chars();
        while let Some(ch) = chars.next() {
            match ch {
                '\\' => text.push(match chars.next() {
                    Some('t') => '\t',
                    Some('n') => '\n',
                    Some('r') => '\r',
                    Some('0') => '\0',
                    Some(ch @ ('\\' | '{' | '}')) => ch,
                    _ => return Err("after \\ comes one of t n r 0 \\ { }".into()),
                }),
                '{' => {
                    parts.push(Part::Text(std::mem::take(&mut text)));
                    let (field, rest) = chars.as_str().split_once('}').ok_or("a { has no }")?;
                    parts.push(Part::Field(field.into()));
                    chars = rest.chars();
                }
                ch => text.push(ch),
            }
        }
        parts.push(Part::Text(text));
        Ok(Self(parts))
    }
}

impl Template {
    pub(crate) fn has_field(&self, name: &str) -> bool {
        self.0.iter().any(|part| matches!(part, Part::Field(field) if field == name))
    }

    /// Returns the text for a record. `field` appends the value of a field.
    pub(crate) fn fill(
        &self,
        record: &Value,
        field: impl Fn(&mut Vec<u8>, &[u8]) -> io::Result<()>,
    ) -> io::Result<Vec<u8>> {
        let mut line = Vec::new();
        for part in &self.0 {
            match part {
                Part::Text(text) => line.extend(text.as_bytes()),
                Part::Field(name) => match find(record, name) {
                    Some(Value::String(text)) => field(&mut line, text.as_bytes())?,
                    Some(Value::Null) => {}
                    Some(value) => field(&mut line, value.to_string().as_bytes())?,
                    None => {
                        return Err(io::Error::other(format!(
                            "--format: there is no field {name:?} in {record}"
                        )));
                    }
                },
            }
        }
        Ok(line)
    }
}

/// Finds a field by its name or by its path, the outermost first.
fn find<'a>(record: &'a Value, name: &str) -> Option<&'a Value> {
    let fields = record.as_object()?;
    if let Some(value) = fields.get(name) {
        return Some(value);
    }
    if let Some((outer, inner)) = name.split_once('.') {
        return find(fields.get(outer)?, inner);
    }
    fields.values().find_map(|value| find(value, name))
}

#[cfg(test)]
mod tests {
    use std::io::Write;

    use serde_json::json;

    use super::Template;

    fn format(template: &str) -> Result<String, String> {
        let record = json!({"path": "/a", "data": null, "stat": {"version": 3}});
        let text = template
            .parse::<Template>()?
            .fill(&record, |line, value| line.write_all(value))
            .map_err(|error| error.to_string())?;
        String::from_utf8(text).map_err(|error| error.to_string())
    }

    #[test]
    fn fields_are_found_by_name_and_by_path() {
        assert_eq!(
            format(r"{path}\t{version} {stat.version}\{{data}\}").as_deref(),
            Ok("/a\t3 3{}")
        );
    }

    #[test]
    fn wrong_templates_are_refused() {
        assert_eq!(format("{path"), Err("a { has no }".into()));
        assert!(format(r"\x").is_err());
        assert!(format("{nothing}").is_err_and(|why| why.contains("no field \"nothing\"")));
    }
}
