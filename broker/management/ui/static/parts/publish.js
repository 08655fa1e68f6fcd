// Publishing by hand. The broker answers when the message is confirmed.
import { path, post } from "../lib/api.js";
import { ctl, given, inVHost } from "../lib/shell.js";
import { ask } from "./dialog.js";

export const publish = (vhost, exchange, key, done) =>
  ask({
    title: `Publish to ${exchange || key || "the default exchange"}`,
    fields: [
      { name: "key", label: "Routing key", value: key },
      { name: "payload", label: "Payload", type: "textarea", autofocus: true },
      { name: "properties", label: "Properties", type: "textarea", value: '{"delivery_mode": 2}', hint: "A JSON object with keys such as content_type, headers, priority and expiration" },
    ],
    button: "Publish",
    command: (v) => ctl("publish", ...inVHost(vhost), ...given("--exchange", exchange), ...given("--properties", v.properties), v.key, v.payload),
    action: async (v) => {
      const { routed } = await post(path("exchanges", vhost, exchange || "amq.default", "publish"), { routing_key: v.key, payload: v.payload, payload_encoding: "string", properties: JSON.parse(v.properties.trim() || "{}") });
      if (!routed) throw new Error("The message was published but not routed to any queue, so it was dropped. Check the routing key and the bindings.");
      done?.();
    },
  });
