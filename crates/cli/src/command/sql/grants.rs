//! `consign sql --grants`: prints the GRANT statements for a role's [`Needs`].

use std::collections::BTreeSet;

use consign_config::parts::store::connect::open_store_for_outboxes;
use consign_config::{Config, ConnectionUrl, Database};
use consign_core::declared::Syntax;
use consign_operations::output::{self, Exit, printable};
use consign_store::mapping::Identifier;
use serde_json::json;

use super::named_tables;
use super::needs::{self, AccountRole, Needs, Privilege};
use crate::command::usage::usage;

/// Accepts only names that need no escapes between quotes.
pub fn parse_account(text: &str) -> Result<String, &'static str> {
    let is_plain = text.chars().all(|next| next.is_alphanumeric() || "_-.$%@:/".contains(next));
    if is_plain && !text.is_empty() && !text.starts_with('@') {
        Ok(text.into())
    } else {
        Err("write the account's name without quotes, such as consign, or on MySQL also consign@10.0.%")
    }
}

pub async fn print(config: &Config, account: &str, role: AccountRole, is_json: bool) -> anyhow::Result<Exit> {
    let all = needs::list(config, role);
    if all.iter().all(|needs| matches!(needs.database, Database::Sqlite { .. })) {
        return Err(usage(
            "SQLite has no accounts: let the process write the database's file and its folder",
        ));
    }

    let store = open_store_for_outboxes(config).await?;
    let mut documents = Vec::new();
    let mut lines = Vec::new();
    for mut needs in all {
        let Some(url) = needs.database.server_url() else { continue };
        let database = match needs.shard {
            Some(outbox) => store.outbox(outbox)?.database().clone(),
            None => store.home.clone(),
        };
        let notes = add_named_tables(&mut needs, &database).await?;
        let statements = if needs.is_mysql() {
            mysql_grants(&needs, url, account)?
        } else {
            postgres_grants(&needs, url, account, &database).await?
        };

        let outbox = needs.shard.map(|outbox| &outbox.name);
        let owner = outbox.map_or("[store]".into(), |name| format!("outbox {name}"));
        lines.push(format!("-- In the database of {owner}, after `consign migrate`:"));
        lines.extend(notes.iter().map(|note| format!("-- Note: {note}")));
        lines.extend(statements.iter().map(|statement| format!("{statement};")));
        documents.push(json!({ "outbox": outbox, "statements": statements, "notes": notes }));
    }

    if is_json {
        output::print_json(&json!({ "databases": documents }))?;
    } else {
        output::print(lines.iter().map(|line| printable(line) + "\n").collect::<String>())?;
    }
    Ok(Exit::Fine)
}

/// Adds the tables that the config's own SQL names. Returns a note for each name that is not found.
async fn add_named_tables(
    needs: &mut Needs<'_>,
    database: &consign_store::Database,
) -> anyhow::Result<BTreeSet<String>> {
    let mut notes = BTreeSet::new();
    let syntax = if needs.is_mysql() { Syntax::Common } else { Syntax::Postgres };
    let named: Vec<_> =
        needs.statements.iter().copied().flat_map(|sql| named_tables::find(sql, syntax)).collect();

    for (name, privilege) in named {
        let name = if needs.is_mysql() || name.contains('"') { name.to_owned() } else { name.to_lowercase() };
        match Identifier::table(&name) {
            Ok(table) if !database.table_columns(table.clone()).await?.is_empty() => {
                needs.add(&[table.as_str()], &[privilege]);
                // consign batches a statement only if it can check the table's triggers, and MySQL shows those only
                // to an account with this privilege.
                if needs.is_mysql() && matches!(privilege, Privilege::Insert | Privilege::Update) {
                    needs.add(&[table.as_str()], &[Privilege::Trigger]);
                }
            }
            _ => {
                notes.insert(format!(
                    "the config's SQL names {name}, which is no table that this account sees; if it is a table, add its privileges"
                ));
            }
        }
    }
    Ok(notes)
}

fn spell(privileges: &BTreeSet<Privilege>) -> String {
    privileges.iter().map(|privilege| format!("{privilege:?}").to_uppercase()).collect::<Vec<_>>().join(", ")
}

fn mysql_grants(needs: &Needs<'_>, url: &ConnectionUrl, account: &str) -> anyhow::Result<Vec<String>> {
    let (user, host) = account.rsplit_once('@').unwrap_or((account, "%"));
    let mut statements = Vec::new();
    for (table, privileges) in &needs.tables {
        let table = Identifier::table(table)?;
        let schema = table.schema().or(url.path.as_deref()).unwrap_or_default().replace('`', "``");
        statements.push(format!(
            "GRANT {} ON `{schema}`.`{}` TO '{user}'@'{host}'",
            spell(privileges),
            table.local()
        ));
    }
    Ok(statements)
}

async fn postgres_grants(
    needs: &Needs<'_>,
    url: &ConnectionUrl,
    account: &str,
    database: &consign_store::Database,
) -> anyhow::Result<Vec<String>> {
    let quoted = |name: &str| format!("\"{}\"", name.trim().replace('"', "\"\""));
    let account = quoted(account);
    let path = url.parameter("schema").or(url.parameter("currentSchema"));
    let mut schemas: Vec<String> = path.unwrap_or("public").split(',').map(quoted).collect();

    let mut statements =
        vec![format!("SET search_path = {}", path.map_or("DEFAULT".into(), |_| schemas.join(", ")))];
    for (table, privileges) in &needs.tables {
        let table = Identifier::table(table)?;
        schemas.extend(table.schema().map(quoted));
        statements.push(format!("GRANT {} ON {} TO {account}", spell(privileges), table.quoted('"')));
        // A serial column needs its sequence. consign's own tables have identity columns, which do not.
        if privileges.contains(&Privilege::Insert) && !table.local().starts_with("consign_") {
            for default in database.table_columns(table).await?.into_iter().filter_map(|(it, _)| it.default) {
                let sequence =
                    default.strip_prefix("nextval('").and_then(|it| it.strip_suffix("'::regclass)"));
                statements
                    .extend(sequence.map(|name| format!("GRANT USAGE ON SEQUENCE {name} TO {account}")));
            }
        }
    }

    schemas.sort();
    schemas.dedup();
    statements.push(format!("GRANT USAGE ON SCHEMA {} TO {account}", schemas.join(", ")));
    Ok(statements)
}
