// Gives each code block a button that copies it. From a transcript, it copies only the commands. The pages and the menu need no script.
const CONFIRM_MS = 1500;

/** @param {Element} block */
function textToCopy(block) {
  const commands = [...block.querySelectorAll(".command")];
  return (commands.length > 0 ? commands : [block.querySelector("code")]).map(({ textContent }) => textContent.trimEnd()).join("\n");
}

// Browsers have a clipboard only for HTTPS and loopback.
for (const block of navigator.clipboard ? document.querySelectorAll(".code") : []) {
  const button = Object.assign(document.createElement("button"), { type: "button", textContent: "Copy", ariaLive: "polite" });
  button.addEventListener("click", async () => {
    button.textContent = await navigator.clipboard.writeText(textToCopy(block)).then(
      () => "Copied",
      () => "Not allowed",
    );
    setTimeout(() => {
      button.textContent = "Copy";
    }, CONFIRM_MS);
  });
  block.append(button);
}
