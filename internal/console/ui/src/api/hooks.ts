import { createContext, useContext } from 'react';
import useSWR, { mutate, type SWRConfiguration } from 'swr';
import { ApiError, apiUrl, type ParamsOf, type PathOf, request, type ResultOf, type Schemas } from './client';

/** Matches the time for which the server reuses results. */
const REFRESH_MS = 2000;
export const PAGE_SIZE = 25;
/** Options for results that must not change while they are read. */
export const ONCE: SWRConfiguration = {
  refreshInterval: 0,
  revalidateOnFocus: false,
  revalidateOnReconnect: false,
  shouldRetryOnError: false,
};

export interface Query<T> {
  data: T | undefined;
  error: ApiError | undefined;
}

const succeeded = new Map<string, number>();

/** Requests a URL. A failure says how old the result is that the page still shows. */
async function poll<T>(url: string): Promise<T> {
  try {
    const result = await request<T>(url);
    succeeded.set(url, Date.now());
    return result;
  } catch (error) {
    if (error instanceof ApiError) error.lastSuccess = succeeded.get(url);
    throw error;
  }
}

/** Polls an operation while the tab is visible. Null parameters suspend it. */
export function useApi<P extends PathOf<'get'>>(
  path: P,
  params: ParamsOf<'get', P> | null,
  options?: SWRConfiguration,
) {
  return useSWR<ResultOf<'get', P>, ApiError>(params && apiUrl(path, params as object), poll, {
    refreshInterval: REFRESH_MS,
    dedupingInterval: 0,
    onErrorRetry: (error: ApiError, _key, _config, retry) => {
      if (error.status === 401) void mutate(apiUrl('/session', {}));
      else setTimeout(retry, REFRESH_MS);
    },
    ...options,
  });
}

export function refreshAll() {
  void mutate(() => true);
}

export const SessionContext = createContext<Schemas['Session'] | null>(null);

export function useSession() {
  const session = useContext(SessionContext);
  if (!session) throw new Error('useSession needs a SessionContext');
  return session;
}

const RIGHTS_REFRESH_MS = 30_000;
const UNKNOWN_RIGHTS: Schemas['Rights'] = { ownShareOnly: false, denied: [] };

/** Returns nothing while loading. If the rights cannot be read, the pages offer everything, and the brokers decide. */
export function useRights(resource = 'Cluster'): Schemas['Rights'] | undefined {
  const checked = useSession().accessControl;
  const options = { refreshInterval: RIGHTS_REFRESH_MS, dedupingInterval: REFRESH_MS };
  const { data, error } = useApi('/rights', checked ? { resource } : null, options);
  return data ?? (error || !checked ? UNKNOWN_RIGHTS : undefined);
}

/** False for a team that sees only its own topics and consumer groups, and while that is unknown. */
export function useSeesCluster(): boolean {
  return useRights()?.ownShareOnly === false;
}
