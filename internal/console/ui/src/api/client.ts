import { t } from '../i18n/translate';
import { withQuery } from '../lib/links';
import type { components, paths } from './schema';

export type Schemas = components['schemas'];

type Method = 'get' | 'post' | 'put' | 'delete';
type Json<T> = { content: { 'application/json': T } };
type Part<O, K extends string> = O extends { parameters: { [_ in K]?: infer T } }
  ? [T] extends [undefined]
    ? object
    : T
  : object;

/** The paths that have an operation for a method. */
export type PathOf<M extends Method> = { [P in keyof paths]: paths[P][M] extends undefined ? never : P }[keyof paths];
/** An operation's path and query parameters. */
export type ParamsOf<M extends Method, P extends keyof paths> = Part<paths[P][M], 'path'> & Part<paths[P][M], 'query'>;
export type ResultOf<M extends Method, P extends keyof paths> = paths[P][M] extends {
  responses: { 200: Json<infer T> };
}
  ? T
  : never;
type BodyOf<M extends Method, P extends keyof paths> = paths[P][M] extends { requestBody: Json<infer T> }
  ? [body: T]
  : [];

/** A failed request. The status is 0 if the console did not respond. */
export class ApiError extends Error {
  /** When the same request last succeeded, in Unix milliseconds. */
  lastSuccess?: number;

  constructor(
    readonly status: number,
    message: string,
  ) {
    super(message);
  }
}

/** A browser would resolve the names . and .. as parts of the path. */
const pathSegment = (name: string) => (name === '.' || name === '..' ? `${name} ` : name);

export function apiUrl(path: keyof paths, params: object): string {
  const values: Record<string, unknown> = { ...params };
  const query = Object.entries(values).filter(([name]) => !path.includes(`{${name}}`));
  const filled = path.replace(/{(\w+)}/g, (_, name: string) => encodeURIComponent(pathSegment(String(values[name]))));
  return withQuery('/api/v1' + filled, Object.fromEntries(query));
}

export async function request<T>(url: string, init?: RequestInit): Promise<T> {
  const response = await fetch(url, init).catch(() => {
    throw new ApiError(0, t('The console server is unreachable.'));
  });
  if (response.ok) return (await response.json()) as T;
  if (!response.headers.get('Content-Type')?.includes('json'))
    throw new ApiError(response.status, await response.text());
  const problem = (await response.json()) as Schemas['ErrorModel'];
  const fields = problem.errors?.map((e) => `${e.location?.replace(/^\w+\./, '')}: ${e.message}`).join('; ');
  throw new ApiError(response.status, fields || problem.detail || response.statusText);
}

/** Sends a change. It reads the token first, because a restart or a login in another tab replaces it. */
export async function change<M extends Exclude<Method, 'get'>, P extends PathOf<M>>(
  method: M,
  path: P,
  params: ParamsOf<M, P>,
  ...[body]: BodyOf<M, P>
): Promise<ResultOf<M, P>> {
  const { token } = await request<Schemas['Session']>(apiUrl('/session', {}));
  return request(apiUrl(path, params as object), {
    method: method.toUpperCase(),
    headers: { 'Content-Type': 'application/json', 'X-Quorate-Token': token },
    body: JSON.stringify(body),
  });
}
