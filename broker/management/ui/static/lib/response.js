// Parses the JSON of the API's responses.

/** Only recent browsers have it. */
const { rawJSON } = /** @type {{rawJSON?: (text: string) => object}} */ (JSON);

/** @param {string} _ @param {unknown} value @param {{source: string}} [context] */
const keepDigits = (_, value, context) => (rawJSON && context && Number.isInteger(value) && !Number.isSafeInteger(value) ? rawJSON(context.source) : value);

/** Message headers can hold 64-bit integers, which a JavaScript number would round. In a response with messages, such an integer becomes
 * an object that JSON.stringify writes with the original digits.
 * @param {string} text */
export const parseResponse = (text) => JSON.parse(text, text.includes('"payload_encoding":') && /\d{16}/.test(text) ? keepDigits : undefined);
