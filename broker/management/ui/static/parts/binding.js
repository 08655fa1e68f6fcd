// Bindings are made and taken away from both ends: an exchange's page and a queue's.
import { del, path, post } from "../lib/api.js";
import { ctl, given, inVHost, option } from "../lib/shell.js";
import { ask, destroy } from "./dialog.js";

const command = (vhost, { verb, source, destination, kind, key, args }) =>
  ctl(verb, ...inVHost(vhost), ...(kind === "e" ? option("--to-exchange") : []), ...given("--routing-key", key), ...given("--arguments", args), source || "NAME", destination || "NAME");

/** Asks for the end that is not known yet: known is {source}, or {destination, kind}. */
export const bind = (vhost, known, done) =>
  ask({
    title: known.source ? `Add a binding from ${known.source}` : `Add a binding to ${known.destination}`,
    fields: [
      ...(known.source
        ? [{ name: "kind", label: "Destination type", options: [["q", "Queue"], ["e", "Exchange"]] }, { name: "destination", label: "Destination name", required: true, autofocus: true }]
        : [{ name: "source", label: "From exchange", required: true, autofocus: true }]),
      { name: "key", label: "Routing key" },
      { name: "args", label: "Arguments", type: "textarea" },
    ],
    button: "Bind",
    command: (v) => command(vhost, { verb: "declare_binding", ...known, ...v }),
    action: async (v) => {
      const { source, destination, kind, key, args } = { ...known, ...v };
      await post(path("bindings", vhost, "e", source, kind, destination), { routing_key: key, arguments: JSON.parse(args.trim() || "{}") });
      done();
    },
  });

/** Takes b away, after asking for the name of the other end. */
export const unbind = (b, other, done) => {
  const { vhost, source, destination, routing_key: key } = b;
  const kind = b.destination_type[0];
  destroy({
    title: `Unbind ${other}`, name: other, button: "Unbind",
    what: `This removes the binding from ${source} to ${destination} with ${key ? `the routing key ${key}` : "an empty routing key"}.`,
    command: command(vhost, { verb: "delete_binding", source, destination, kind, key, args: Object.keys(b.arguments).length ? JSON.stringify(b.arguments) : "" }),
    action: async () => (await del(path("bindings", vhost, "e", source, kind, destination, b.properties_key.replaceAll(".", "%2E"))), done()),
  });
};
