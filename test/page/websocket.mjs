// Runs a program in a page served from localhost, and checks what it prints. usage: websocket.mjs URL PROGRAM
import { launch } from "./browser.mjs";

const [url, program] = process.argv.slice(2);
const browser = await launch();
const page = await browser.newPage();
page.setDefaultTimeout(60000);
await page.goto(url);
const [message] = await Promise.all([page.waitForEvent("console", (m) => m.type() === "log"), page.evaluate(program)]);
const printed = message.text();
await browser.close();
if (!printed.startsWith("MESSAGE\n") || !printed.includes("\n\nHello, WebSocket")) throw new Error("the example printed " + printed);
console.log("ok websocket_example");
