/**
 * Asks for a credential.
 * @module
 */
import { useEffect, useRef, useState } from "preact/hooks";
import { button, el, elWith, notice, type View } from "./html.ts";

export interface SignInProps {
  /** Why the node refused the last credential; empty if none was given. */
  readonly refusal: string;
  /** The empty string signs out. */
  readonly onSubmit: (credential: string) => void;
}

export function SignIn({ refusal, onSubmit }: SignInProps): View {
  const input = useRef<HTMLInputElement>(null);
  const [mistake, setMistake] = useState("");
  useEffect(() => input.current!.focus(), []);
  const submit = (event: Event): void => {
    event.preventDefault();
    const text = input.current!.value.trim();
    // This also keeps a secret that was pasted by mistake from being stored or sent.
    if (/^[\w-]+\.[\w-]+\.[\w-]+$/.test(text)) onSubmit(text);
    else
      setMistake(
        "This is not a credential. A credential has three parts with dots between them, and is not the secret.",
      );
  };
  const isPlain = !isSecureContext && location.protocol === "http:";
  return elWith(
    "form.panel.sign-in",
    { onSubmit: submit },
    el("h1", "viewstamp"),
    el("p", "This cluster needs a credential. The dashboard shows what the credential may read."),
    // The input has no name, so no form submission can put it into a URL.
    el("label", "Credential", elWith("input", { ref: input, type: "password", autocomplete: "off", required: true })),
    (mistake || refusal) && notice("bad", mistake || refusal),
    isPlain && notice("warn", "This page is not served over HTTPS, so the credential travels in clear text."),
    elWith("button.primary", { type: "submit" }, "Sign in"),
    refusal && [" ", button("Sign out", () => onSubmit(""))],
    el(
      "p.dim",
      "Issue one with ",
      el("code", "viewstamp credential"),
      ". This tab keeps it until you sign out or close the tab.",
    ),
  );
}
