// Where the user is: the cluster, and the virtual host and the object in the page's address.
import { computed, html } from "../lib/html.js";
import { cluster } from "../lib/figures.js";
import { route } from "../lib/route.js";

/** @type {{value: string | undefined}} */
export const clusterName = computed(() => cluster.value.overview?.cluster_name);

/** The pages whose objects have addresses that begin with their virtual host. */
const inVHosts = ["queues", "streams", "exchanges"];

/** @returns {{vhost?: string, object?: string}} */
function addressed() {
  const { segments: [page, first, second], query } = route.value;
  if (!first) return { vhost: /** @type {Record<string, string>} */ (query).vhost };
  return inVHosts.includes(page) ? { vhost: first, object: second } : { object: first };
}

/**
 * Returns the title of the browser's tab. The most specific name comes first, because a narrow tab shows only the beginning.
 * @param {string | undefined} page
 * @returns {string}
 */
export function tabTitle(page) {
  const { vhost, object } = addressed();
  return [object ?? page, vhost, clusterName.value, "Warren"].filter(Boolean).join(" · ");
}

/**
 * Ends a page's heading.
 * @returns {unknown}
 */
export function Place() {
  const { vhost } = addressed();
  const text = [vhost && `in virtual host ${vhost}`, clusterName.value && `on ${clusterName.value}`].filter(Boolean).join(" ");
  return html`<small class="place">${text}</small>`;
}

/**
 * Returns a sentence for a confirmation, which says where its objects are.
 * @param {string} subject such as "The queue is"
 * @param {{vhost: string}[]} objects
 * @returns {string}
 */
export function whereabouts(subject, objects) {
  const vhosts = [...new Set(objects.map((o) => `"${o.vhost}"`))];
  const within = clusterName.value ? ` of cluster "${clusterName.value}"` : "";
  return `${subject} in virtual ${vhosts.length > 1 ? "hosts" : "host"} ${vhosts.join(", ")}${within}.`;
}
