// Checks the panel on both clusters of a pair, and the standby's banner. usage: standby.mjs PRIMARY_URL STANDBY_URL
import { launch } from "./browser.mjs";

const [primary, standby] = process.argv.slice(2);
const browser = await launch();
const wrong = [];
for (const [url, role] of [[primary, "primary"], [standby, "standby"]]) {
  const page = await browser.newPage();
  page.setDefaultTimeout(60000);
  page.on("pageerror", (e) => wrong.push(e.message));
  await page.goto(url);
  await page.fill("#user", "guest");
  await page.fill("#password", "guest");
  await page.keyboard.press("Enter");
  const panel = page.locator("section", { has: page.getByRole("heading", { name: "Warm standby" }) });
  await panel.getByText(role, { exact: true }).waitFor();
  await panel.getByText("following", { exact: true }).waitFor();
  await panel.getByText(role === "primary" ? "State of the standby" : "State", { exact: true }).waitFor();
  await page.getByRole("link", { name: "Exchanges", exact: true }).first().click();
  await panel.waitFor({ state: "detached" });
  const banners = await page.getByText(/^Read-only: this cluster is a standby/).count();
  if (banners !== (role === "standby" ? 1 : 0)) wrong.push(`the ${role} shows ${banners} banners`);
}
await browser.close();
if (wrong.length) throw new Error(wrong.join("; "));
console.log("ok the_pair_is_shown_on_both_sides");
