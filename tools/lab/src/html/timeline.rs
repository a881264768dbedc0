//! Draws one side's timeline as SVG, with a column per actor and time running downwards.

use std::fmt::Write;
use std::time::Duration;

use super::escaped;
use crate::record::{Action, Actor, TimedStep, Tone};
use crate::text::Language;

const ROW: usize = 22;
const LANE: usize = 26;
const TIME: usize = 64;
const WIDTH: usize = 660;
/// A longer timeline shows only its first and last rows.
const ROWS_MAX: usize = 44;
const LAST_ROWS: usize = 16;

/// Consecutive steps with the same actor and action.
#[derive(Debug, PartialEq, Eq)]
struct Row {
    at: Duration,
    actor: Actor,
    action: Action,
    orders: Vec<i64>,
}

pub fn picture(page: &mut String, title: &str, timeline: &[TimedStep], language: Language) {
    let rows = rows(timeline);
    let actors: Vec<Actor> =
        Actor::ALL.into_iter().filter(|actor| rows.iter().any(|row| row.actor == *actor)).collect();
    let left_out = rows.len().saturating_sub(ROWS_MAX);
    let shown = rows.len() - left_out + usize::from(left_out > 0);
    let top = actors.len() * 16 + 12;
    let lanes = TIME + actors.len() * LANE;
    let height = top + shown * ROW + 8;

    let _ = writeln!(
        page,
        "<svg viewBox=\"0 0 {WIDTH} {height}\" width=\"{WIDTH}\" height=\"{height}\" role=\"img\"><title>{}</title>",
        escaped(title)
    );
    for (lane, actor) in actors.iter().enumerate() {
        let x = TIME + lane * LANE + LANE / 2;
        let y = lane * 16 + 12;
        let _ = writeln!(
            page,
            "<text x=\"{}\" y=\"{y}\">{}</text><line class=\"life\" x1=\"{x}\" y1=\"{}\" x2=\"{x}\" y2=\"{}\"/>",
            x - 4,
            escaped(language.actor(*actor)),
            y + 5,
            height - 6
        );
    }

    let mut y = top + ROW / 2;
    for (index, row) in rows.iter().enumerate() {
        if left_out > 0 && (ROWS_MAX - LAST_ROWS..ROWS_MAX - LAST_ROWS + left_out).contains(&index) {
            if index == ROWS_MAX - LAST_ROWS {
                let text = format!("\u{2026} {left_out} {}", language.words().left_out);
                let _ = writeln!(
                    page,
                    "<text class=\"time\" x=\"{}\" y=\"{}\">{}</text>",
                    lanes + 8,
                    y + 4,
                    escaped(&text)
                );
                y += ROW;
            }
            continue;
        }
        let lane = actors.iter().position(|actor| *actor == row.actor).unwrap_or_default();
        draw(page, row, (TIME + lane * LANE + LANE / 2, lanes + 8, y), language);
        y += ROW;
    }
    page.push_str("</svg>\n");
}

fn draw(page: &mut String, row: &Row, (x, text_x, y): (usize, usize, usize), language: Language) {
    let seconds = format!("{:.3} s", row.at.as_secs_f64());
    let _ = write!(page, "<text class=\"time\" x=\"0\" y=\"{}\">{seconds}</text>", y + 4);

    let tone = row.action.tone();
    let class = match tone {
        Tone::Good => " good",
        Tone::Bad => " bad",
        Tone::Plain => "",
    };
    if row.action == Action::Crashed {
        let left = x - 6;
        let right = x + 6;
        let above = y - 6;
        let below = y + 6;
        let _ = write!(
            page,
            "<path class=\"cross\" d=\"M{left} {above}L{right} {below}M{left} {below}L{right} {above}\"/>"
        );
    } else {
        let _ = write!(page, "<circle class=\"dot{class}\" cx=\"{x}\" cy=\"{y}\" r=\"5\"/>");
    }

    let words = language.words();
    let orders = match row.orders.as_slice() {
        [] => String::new(),
        [order] => format!(" ({} {order})", words.order),
        several => format!(" ({} {})", words.orders, ranges(several)),
    };
    let text = format!("{}: {}{orders}", language.actor(row.actor), language.action(row.action));
    let class = if tone == Tone::Bad { " class=\"bad\"" } else { "" };
    let _ = writeln!(page, "<text{class} x=\"{text_x}\" y=\"{}\">{}</text>", y + 4, escaped(&text));
}

fn rows(timeline: &[TimedStep]) -> Vec<Row> {
    let mut rows: Vec<Row> = Vec::new();
    for TimedStep { at, step } in timeline {
        match rows.last_mut() {
            Some(last) if (last.actor, last.action) == (step.actor, step.action) => {
                last.orders.extend(step.order);
            }
            _ => rows.push(Row {
                at: *at,
                actor: step.actor,
                action: step.action,
                orders: step.order.into_iter().collect(),
            }),
        }
    }
    rows
}

/// Formats numbers in their given order, with consecutive ones as ranges: `1-3, 5, 5`.
fn ranges(numbers: &[i64]) -> String {
    let mut runs: Vec<(i64, i64)> = Vec::new();
    for number in numbers {
        match runs.last_mut() {
            Some((_, last)) if *last + 1 == *number => *last = *number,
            _ => runs.push((*number, *number)),
        }
    }
    let written = runs.iter().map(|(first, last)| match last - first {
        0 => first.to_string(),
        _ => format!("{first}-{last}"),
    });
    written.collect::<Vec<_>>().join(", ")
}

#[cfg(test)]
mod tests {
    use super::*;
    use crate::record::Step;

    fn moment(action: Action, order: i64) -> TimedStep {
        TimedStep { at: Duration::ZERO, step: Step { actor: Actor::Shop, action, order: Some(order) } }
    }

    #[test]
    fn consecutive_equal_steps_share_a_row() {
        let timeline =
            [(Action::Confirmed, 1), (Action::Confirmed, 2), (Action::Crashed, 2), (Action::Confirmed, 3)];

        let rows = rows(&timeline.map(|(action, order)| moment(action, order)));

        assert_eq!(
            rows.iter().map(|row| row.orders.clone()).collect::<Vec<_>>(),
            [vec![1, 2], vec![2], vec![3]]
        );
    }

    #[test]
    fn consecutive_numbers_become_a_range() {
        assert_eq!(ranges(&[1, 2, 3, 5, 5, 7]), "1-3, 5, 5, 7");
    }

    #[test]
    fn a_long_timeline_keeps_its_first_and_last_rows() {
        let kinds = [Action::Delivered, Action::EffectCommitted];
        let timeline: Vec<TimedStep> =
            (0..200).map(|order| moment(kinds[usize::from(order % 2 == 1)], order)).collect();
        let mut page = String::new();

        picture(&mut page, "a < b", &timeline, Language::En);

        assert_eq!(page.matches("<circle").count(), ROWS_MAX);
        assert!(
            page.contains("156 more steps") && page.contains("(order 0)") && page.contains("(order 199)")
        );
        assert!(page.contains("<title>a &lt; b</title>"));
    }
}
