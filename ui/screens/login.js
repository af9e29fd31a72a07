// @ts-check
// Signing in with a token, or with a link from `drover ui`.

import { html, useEffect, useState } from "../lib/html.js";
import { Command, Icon, ErrorMessage } from "../lib/parts.js";
import { who } from "../lib/live.js";
import { keepSessionKey, request } from "../lib/api.js";

export default function Login() {
  const [token, setToken] = useState("");
  const [problem, setProblem] = useState(/** @type {any} */ (null));
  const enter = async (/** @type {Api["SignIn"]} */ proof) => {
    try {
      setProblem(null);
      const { key, ...user } = await request("POST", "/drover/v1/session", { body: proof });
      keepSessionKey(key);
      who.value = user;
    } catch (error) {
      setProblem(error);
    }
  };
  useEffect(() => {
    const link = new URLSearchParams(location.hash.slice(1)).get("link");
    if (!link) return;
    // Remove the link from the history of the browser.
    history.replaceState(null, "", location.pathname + location.search);
    enter({ link });
  }, []);
  const submit = (/** @type {Event} */ event) => {
    event.preventDefault();
    enter({ token: token.trim() });
  };
  return html`<main id="main">
    <header class="head"><div><h1><${Icon} mark="off" /><span>Sign in to drover</span></h1><p>You need a token for the cluster at ${location.hostname}.</p></div></header>
    <div class="cols signin">
      <section class="half">
        <form onSubmit=${submit}>
          <div class=${problem ? "field wrong" : "field"}><label for="token">Token</label>
            <input type="password" id="token" autocomplete="current-password" aria-describedby="token-note" required value=${token} onInput=${(/** @type {any} */ event) => setToken(event.target.value)} />
            <p id="token-note">From an administrator: <code>drover access create</code></p></div>
          <button type="submit" class="btn main">Sign in</button>
        </form>
        ${problem && html`<${ErrorMessage} problem=${problem} title="Sign-in failed" />`}
      </section>
      <section class="half"><h2>Or use a link</h2><p>In a terminal with access to the cluster, this command prints a link that works once:</p><${Command} command="drover ui" /></section>
    </div>
  </main>`;
}
