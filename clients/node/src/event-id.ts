// Default event ids: version 7 UUIDs (RFC 9562, section 5.7), whose time order keeps the writes to the outbox's
// primary key on few pages.
//
// Without the column `sequence`, the ids order the events of one statement. So the 12 bits after the time are a
// counter (section 6.2, method 1), and the other 62 stay random. Each worker thread has its own counter.
import { randomInt, randomUUID } from "node:crypto";

const COUNTER_END = 2 ** 12;

let timeMs = 0;
let counter = 0;

export function newEventId(): string {
  const now = Date.now();
  // If the clock steps back or the counter is used up, the ids run ahead of the clock.
  if (now > timeMs || ++counter === COUNTER_END) {
    timeMs = Math.max(now, timeMs + 1);
    counter = randomInt(COUNTER_END / 2);
  }

  const time = timeMs.toString(16).padStart(12, "0");
  // From its variant on, a random UUID has the same layout.
  return `${time.slice(0, 8)}-${time.slice(8)}-7${counter.toString(16).padStart(3, "0")}${randomUUID().slice(18)}`;
}
