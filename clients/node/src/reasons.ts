// Describes a failure for `consign trace` and `dead show`: the error's class, and where the application threw it.
import { isAbsolute, relative, sep } from "node:path";
import { fileURLToPath } from "node:url";
import { causes, errorKind } from "./errors.js";

/** consign stores no more of a response. */
const MESSAGE_CHARACTERS_MAX = 400;
/** V8 writes a frame as `at NAME (FILE:LINE:COLUMN)`, or as `at FILE:LINE:COLUMN`. */
const FRAME = /^\s+at (?:async )?(?:[^(]* \()?(.+):(\d+):\d+\)?$/;

/** An error of this package whose message is the whole reason, and quotes no payload. */
export class ExplainedError extends Error {}

interface Frame {
  file: string;
  line: string;
}

export class Reasons {
  /** `withMessages` adds the text of the application's errors, which may quote a payload. */
  constructor(private readonly withMessages: boolean) {}

  /** Returns a text such as `the attempt failed (TypeError at src/mail.ts:42)`. */
  describe(error: unknown, what = "the attempt failed"): string {
    const explained = causes(error).find((each) => each instanceof ExplainedError);
    if (explained) return explained.message;

    const place = locate(error);
    const text = this.withMessages && messageOf(error);
    return `${what} (${errorKind(error)}${place ? ` at ${place}` : ""})${text ? `: ${text}` : ""}`;
  }
}

/** Returns the innermost frame of the application's code, or else the innermost frame. */
function locate(error: unknown): string | undefined {
  const frames = causes(error).reverse().flatMap(framesOf);
  const frame = frames.find(isApplication) ?? frames[0];
  if (!frame) return undefined;

  const inside = isAbsolute(frame.file) ? relative(".", frame.file) : frame.file;
  return `${inside.startsWith(`..${sep}`) ? frame.file : inside}:${frame.line}`;
}

function framesOf({ stack, message }: { stack?: unknown; message?: unknown }): Frame[] {
  if (typeof stack !== "string") return [];
  // The stack begins with the message, in which a payload's line could look like a frame.
  const start = typeof message === "string" && stack.includes(message) ? stack.indexOf(message) + message.length : 0;

  return stack
    .slice(start)
    .split("\n")
    .slice(1)
    .flatMap((text) => {
      const [, file, line] = FRAME.exec(text) ?? [];
      return file && line ? [{ file: toPath(file), line }] : [];
    });
}

function toPath(file: string): string {
  try {
    return fileURLToPath(file);
  } catch {
    return file; // not a file URL
  }
}

function isApplication({ file }: Frame): boolean {
  // In a bundle, this file is also the application's, and then the innermost frame is the best guess.
  const isPackage = file.startsWith(__dirname + sep) || file.split(/[/\\]/).includes("node_modules");
  return !isPackage && !file.startsWith("node:");
}

/** A wrapper such as `fetch failed` says little without its causes. */
function messageOf(error: unknown): string {
  const texts = typeof error === "string" ? [error] : causes(error).map(({ message }) => message);
  const joined = [...new Set(texts.filter((text) => typeof text === "string" && text))].join(": ");
  return joined.replace(/[\s\p{Cc}]+/gu, " ").trim().slice(0, MESSAGE_CHARACTERS_MAX).toWellFormed();
}
