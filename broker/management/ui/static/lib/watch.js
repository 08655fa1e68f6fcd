// Values that follow the broker, for parts of the page.
import { useCallback, useEffect, useState } from "./html.js";
import { get, refusalIn } from "./api.js";
import { follow } from "./live.js";

/** {data, at, error, reload} of a path under api/, as it changes. With `stale`, the data is still that of the previous path. */
export function useWatched(path) {
  const [state, set] = useState({});
  useEffect(() => {
    set(({ data, at, of }) => (path ? { data, at, of } : {})); // what was seen stays until there is news: a list does not vanish when it is turned
    if (!path) return;
    return follow(path, (news) => {
      const error = refusalIn(news);
      set((was) => (error ? { ...was, error } : { data: news.body, at: news.at, of: path }));
    });
  }, [path]);
  // What the user has just done is seen at once, not with the next look of the stream.
  const reload = useCallback(() => path && get(path).then((data) => set({ data, at: Date.now(), of: path }), (error) => set((was) => ({ ...was, error }))), [path]);
  const { of, ...seen } = state;
  return { ...seen, stale: seen.data !== undefined && of !== path, reload };
}
