import { constants } from "node:os";
import { errorKind } from "../errors.js";

/** The exit code for a failure, as in consign. */
export const FAILED = 1;
/** The exit code for invalid arguments or settings, as in consign. */
export const INVALID_USAGE = 2;

/** A worker could not start, or has ended without being asked to. */
export class WorkerError extends Error {
  override name = "WorkerError";

  constructor(
    message: string,
    /** The code with which `main` exits. It is consign's own code if consign has failed. */
    readonly exitCode: number = FAILED,
  ) {
    super(message);
  }
}

/** consign has failed, and has printed the reason itself. */
export class ReportedError extends WorkerError {}

export function usageError(message: string): WorkerError {
  return new WorkerError(message, INVALID_USAGE);
}

export function cannotUseDatabase(cause: unknown): WorkerError {
  const reason = (cause instanceof Error && cause.message) || errorKind(cause);
  return new WorkerError(`cannot use the inbox's database: ${reason}`);
}

/** Throws unless consign has succeeded. `end` is its exit code, or the signal that ended it. */
export function checkExit([command]: readonly string[], end: number | NodeJS.Signals): void {
  const name = `\`consign ${command}\``;
  if (typeof end === "string") throw new WorkerError(`${name} was ended by signal ${end}`, exitCodeOf(end));
  if (end !== 0) throw new ReportedError(`${name} exited with code ${end}, and has printed the reason`, end);
}

/** Returns the exit code that a shell reports for a signal. */
export function exitCodeOf(signal: NodeJS.Signals): number {
  return 128 + constants.signals[signal];
}
