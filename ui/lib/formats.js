// @ts-check
// The formats in which the editor shows a definition.

import { parse, stringify } from "../vendor/toml.js";
import { jsonText } from "./definition.js";

/** A file may also have its one app in a list. @param {string} text */
function readToml(text) {
  // The library's tables have no prototype.
  const document = JSON.parse(JSON.stringify(parse(text)));
  return Object.keys(document).length === 1 && document.apps?.length === 1 ? document.apps[0] : document;
}

/** `read` throws an error for invalid text. @type {Record<string, { write: (definition: any) => string, read: (text: string) => any }>} */
export const FORMATS = {
  TOML: { write: (definition) => stringify(JSON.parse(JSON.stringify(definition), (_, value) => (Array.isArray(value) ? value.filter((item) => item !== null) : value))), read: readToml },
  JSON: { write: (definition) => jsonText(definition), read: (text) => JSON.parse(text) },
};
