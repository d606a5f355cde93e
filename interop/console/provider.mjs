// An OpenID Connect provider on loopback: npm's `oidc-provider`, with pages that load nothing from elsewhere.
import { generateKeyPairSync } from "node:crypto";
import { once } from "node:events";
import { createServer } from "node:http";
import { createRequire } from "node:module";
import { text } from "node:stream/consumers";

const { default: Provider } = await import(
  createRequire(`${process.env.PACKAGES}/`).resolve("oidc-provider")
);

/** It has the characters that must be encoded twice in `Authorization`. */
export const SECRET = "s3cret: +%&=";
/** The brokers, as a resource of RFC 8707. */
export const RESOURCE = "urn:kafka";
const DAY = 86_400;

/** @param {string} body */
const html = (body) =>
  `<!doctype html><title>Provider</title><link rel="icon" href="data:,">${body}`;

/**
 * Starts a provider with the clients `console`, which has a secret, and `public`. Everybody who types a name is let in.
 * @param {Record<"console" | "public", string>} consoles The address of each client.
 */
export async function startProvider(consoles) {
  const server = createServer();
  await once(server.listen(0, "127.0.0.1"), "listening");
  const state = {
    // Another site than the console's, so that the rules for cookies across sites count.
    issuer: `http://localhost:${server.address().port}`,
    isDown: false,
    /** Of new access tokens, in seconds. */
    lifetime: 600,
    renewals: 0,
    /** Those who get no further token. */
    disabled: new Set(),
    stop: () => server.close().closeAllConnections(),
  };
  const client = (/** @type {"console" | "public"} */ id) => ({
    client_id: id,
    redirect_uris: [`${consoles[id]}/oidc-callback`, `${consoles[id]}/clusters/b/oidc-callback`],
    post_logout_redirect_uris: [`${consoles[id]}/`],
  });
  const grants = ["authorization_code", "refresh_token"];
  const provider = new Provider(state.issuer, {
    clients: [
      {
        ...client("console"),
        client_secret: SECRET,
        grant_types: [...grants, "client_credentials"],
      },
      { ...client("public"), token_endpoint_auth_method: "none", grant_types: grants },
    ],
    jwks: {
      keys: [
        generateKeyPairSync("rsa", { modulusLength: 2048 }).privateKey.export({ format: "jwk" }),
      ],
    },
    cookies: { keys: ["test"] },
    pkce: { required: () => true },
    claims: { openid: ["sub"], profile: ["preferred_username"] },
    issueRefreshToken: () => true,
    rotateRefreshToken: true,
    ttl: {
      ...Object.fromEntries(
        ["Grant", "IdToken", "Interaction", "RefreshToken", "Session"].map((name) => [name, DAY]),
      ),
      AccessToken: () => state.lifetime,
      ClientCredentials: 600,
    },
    findAccount: (/** @type {unknown} */ _, /** @type {string} */ sub) =>
      state.disabled.has(sub)
        ? undefined
        : { accountId: sub, claims: () => ({ sub, preferred_username: `${sub}@example` }) },
    renderError: (/** @type {any} */ context, /** @type {object} */ error) =>
      (context.body = JSON.stringify(error)),
    features: {
      devInteractions: { enabled: false },
      clientCredentials: { enabled: true },
      resourceIndicators: {
        getResourceServerInfo: (/** @type {unknown} */ _, /** @type {string} */ audience) => ({
          scope: "kafka",
          audience,
          accessTokenFormat: "jwt",
        }),
      },
      rpInitiatedLogout: {
        logoutSource: (/** @type {any} */ context, /** @type {string} */ form) =>
          (context.body = html(
            `${form}<button form="op.logoutForm" name="logout" value="yes">Leave</button>`,
          )),
      },
    },
  });
  provider.on("refresh_token.consumed", () => state.renewals++);
  const serve = provider.callback();
  server.on("request", async (request, response) => {
    if (state.isDown) return response.writeHead(503).end();
    if (!request.url.startsWith("/interaction/")) return serve(request, response);
    if (request.method === "GET") {
      const form = `<form method="post"><input name="name" aria-label="Name"></form>`;
      return response.writeHead(200, { "Content-Type": "text/html" }).end(html(form));
    }
    const accountId = new URLSearchParams(await text(request)).get("name");
    const denial = { error: "access_denied", error_description: '"><b>no name</b>' };
    if (!accountId) return provider.interactionFinished(request, response, denial);
    const { params } = await provider.interactionDetails(request, response);
    const grant = new provider.Grant({ accountId, clientId: params.client_id });
    grant.addOIDCScope("openid profile");
    grant.addResourceScope(params.resource, "kafka");
    return provider.interactionFinished(request, response, {
      login: { accountId },
      consent: { grantId: await grant.save() },
    });
  });
  return state;
}
