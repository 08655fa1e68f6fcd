// Somebody chooses where to log in. usage: providers.mjs URL, and that of the second identity provider
import { launch } from "./browser.mjs";

const [url, second] = process.argv.slice(2);
const browser = await launch();
const page = await browser.newPage();
page.setDefaultTimeout(60000);
const asked = url + "/#/queues?sort=messages_ready&down=1";
await page.goto(asked);
await page.getByRole("button", { name: "Log in to Orders" }).waitFor();
const there = page.waitForRequest((r) => r.url().startsWith(second + "/authorize"));
await page.getByRole("button", { name: "Log in to Billing" }).click();
await there;
await page.locator(".who", { hasText: "anna" }).waitFor();
await page.getByRole("heading", { name: "Queues" }).waitFor();
if (page.url() !== asked) throw new Error("one comes back to " + page.url());
await browser.close();
console.log("ok people_log_in_at_the_second");
