/** Asking the coordinator: every address is one of its own, beside the page. */

/** An answer that is an error. */
export class ApiError extends Error {
  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** Longest wait for an answer. */
const DEADLINE_MS = 20_000;

const TOKEN = 'flott-token';

/** The secret of the cluster, if it has one: kept for as long as this tab is open. */
export const token = {
  get: (): string | null => sessionStorage.getItem(TOKEN),
  set: (text: string): void => sessionStorage.setItem(TOKEN, text),
};

/** Whether the one who is signed in may only look. */
export let mayOnlySee = false;

/** Sends a request. Throws an `ApiError` for an answer that is one, and a `TypeError` or `DOMException` where none comes. */
export async function send(path: string, init: RequestInit = {}): Promise<Response> {
  const headers = new Headers(init.headers);
  const secret = token.get();
  if (secret) headers.set('authorization', `Bearer ${secret}`);
  const deadline = AbortSignal.timeout(DEADLINE_MS);
  const signal = init.signal ? AbortSignal.any([init.signal, deadline]) : deadline;
  const answer = await fetch(path, { ...init, headers, signal, cache: 'no-store' });
  const role = answer.headers.get('x-flott-role');
  if (role) mayOnlySee = role === 'see' || role === 'sql';
  if (!answer.ok) throw new ApiError(answer.status, await messageOf(answer));
  return answer;
}

/** The JSON of an answer. */
export async function ask<T>(path: string, init?: RequestInit): Promise<T> {
  return (await send(path, init)).json() as Promise<T>;
}

/** Sends JSON. */
export function tell<T>(method: string, path: string, body?: unknown): Promise<T> {
  const headers = { 'content-type': 'application/json' };
  return ask<T>(path, body === undefined ? { method } : { method, headers, body: JSON.stringify(body) });
}

async function messageOf(answer: Response): Promise<string> {
  const text = await answer.text().catch(() => '');
  try {
    const { errors } = JSON.parse(text) as { errors?: string[] };
    if (errors?.length) return errors.join('\n');
  } catch {
    // No JSON: something other than a coordinator has answered, as a proxy.
  }
  return text.slice(0, 500) || `The answer is ${answer.status} ${answer.statusText}`;
}

/** A number for a request that may be repeated: the coordinators follow it once. */
export function requestNumber(): string {
  return Array.from(crypto.getRandomValues(new Uint8Array(16)), byte => byte.toString(16).padStart(2, '0')).join('');
}
