// Prints the TypeScript types of a daemon's WebSocket: ServerMessage, ClientMessage, VizEvent, and their parts.
//
//     npm install --save-dev json-schema-to-typescript
//     node types.mjs http://localhost:9090 > vizd.d.ts

import { compile } from "json-schema-to-typescript";

const daemonUrl = process.argv[2] ?? "http://localhost:9090";
const url = daemonUrl.replace(/\/?$/, "/api/asyncapi.json");
const response = await fetch(url, { signal: AbortSignal.timeout(30_000) });
if (!response.ok) throw new Error(`${url} answers ${response.status}: ${await response.text()}`);
const { operations, components } = await response.json();

/** Return a schema for any one of the messages of an operation. Its title becomes the name of the type. */
function unionOf(operation, title) {
  const names = operation.messages.map((reference) => reference.$ref.split("/").at(-1));
  return { title, oneOf: names.map((name) => components.messages[name].payload) };
}

// A schema without a title gets no name. "Event" would hide the type of the DOM with that name.
for (const [name, schema] of Object.entries(components.schemas)) schema.title = name === "Event" ? "VizEvent" : name;

// The AsyncAPI document itself is no JSON schema, and would compile to `unknown`.
const root = {
  oneOf: [unionOf(operations.toClient, "ServerMessage"), unionOf(operations.fromClient, "ClientMessage")],
  components: { schemas: components.schemas }, // The payloads refer to these.
};
// Without additional properties, a misspelt field is a compile error.
process.stdout.write(await compile(root, "Message", { additionalProperties: false }));
