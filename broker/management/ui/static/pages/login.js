import { html, useEffect, useState } from "../lib/html.js";
import { login, signIn, signedIn } from "../lib/session.js";
import { Trouble } from "../parts/small.js";

export function Login() {
  const [state, set] = useState({});
  const [{ passwords = true, providers = [] }, ask] = useState({}); // how people log in
  const attempt = async (enter) => {
    set({ busy: true });
    try {
      await enter();
      set({});
    } catch (error) {
      set({ error });
    }
  };
  useEffect(() => {
    fetch("login.json", { credentials: "omit" }).then((answer) => answer.json()).then(ask, () => {}); // with passwords, unless somebody says otherwise
    if (location.search) attempt(signedIn);
  }, []);
  const submit = (e) => {
    e.preventDefault();
    const { user, password } = Object.fromEntries(new FormData(e.target));
    attempt(() => login(user, password));
  };
  const way = ({ resource, label }) => html`<button type="button" class="main" disabled=${state.busy} onClick=${() => attempt(() => signIn(resource))}>${
    providers.length > 1 ? `Log in to ${label}` : "Log in with single sign-on"}</button>`;
  return html`<main class="login">
    <form onSubmit=${submit}>
      <h1>Warren</h1>
      ${providers.map(way)}
      ${passwords && html`
        ${providers.length > 0 && html`<p class="or">or with a password</p>`}
        <div class="field"><label for="user">Username</label><input id="user" name="user" autocomplete="username" required autofocus /></div>
        <div class="field"><label for="password">Password</label><input id="password" name="password" type="password" autocomplete="current-password" /></div>`}
      <${Trouble} error=${state.error} />
      ${passwords && html`<button type="submit" class="main" disabled=${state.busy}>Log in</button>`}
    </form>
  </main>`;
}
