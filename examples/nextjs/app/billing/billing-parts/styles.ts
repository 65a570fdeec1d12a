/** The page's styles. The colors follow the `color-scheme` of your page: set it to `light dark` to follow the system. */
export const styles = `
.hl {
  --hl-text: light-dark(#17181c, #f1f2f4);
  --hl-muted: light-dark(#585d68, #a6abb7);
  --hl-surface: light-dark(#ffffff, #1b1d22);
  --hl-subtle: light-dark(#f2f3f6, #282b33);
  --hl-line: light-dark(#dcdee4, #383c46);
  --hl-accent: light-dark(#4338ca, #a5b0ff);
  --hl-on-accent: light-dark(#ffffff, #14152b);
  --hl-good: light-dark(#11602f, #86e0a8);
  --hl-bad: light-dark(#a11a1a, #ffb0ab);
  display: grid; grid-template-columns: minmax(0, 1fr); gap: 1.5rem; line-height: 1.5; overflow-wrap: anywhere;
}
.hl * { box-sizing: border-box; margin: 0; }
.hl :focus-visible, .hl-periods label:has(:focus-visible) { outline: 2px solid var(--hl-accent); outline-offset: 2px; }
.hl section, .hl-card, .hl-terms { display: flex; flex-direction: column; gap: 0.875rem; }
.hl-card { padding: 1.25rem; border: 1px solid var(--hl-line); border-radius: 0.875rem; background: var(--hl-surface); color: var(--hl-text); }
.hl-featured { border-color: var(--hl-accent); box-shadow: 0 0 0 1px var(--hl-accent); }
.hl-grid { display: grid; gap: 1rem; grid-template-columns: repeat(auto-fit, minmax(min(13.5rem, 100%), 1fr)); }
.hl-narrow { grid-template-columns: repeat(auto-fill, minmax(min(17rem, 100%), 1fr)); }
.hl-row { display: flex; flex-wrap: wrap; gap: 0.625rem; align-items: center; }
.hl-row:empty, .hl-tight:empty { display: none; }
.hl-apart { justify-content: space-between; }
.hl-end { justify-content: flex-end; }
.hl h2, .hl h3 { font-size: 1.125rem; font-weight: 600; }
.hl .hl-muted { color: var(--hl-muted); font-size: 0.875rem; }
.hl-title { font-size: 1.375rem; font-weight: 650; letter-spacing: -0.01em; }
.hl-price { font-size: 1.875rem; font-weight: 650; letter-spacing: -0.02em; line-height: 1.1; }
.hl-badge, .hl-note { background: var(--hl-subtle); color: var(--hl-text); }
.hl-badge { padding: 0.125rem 0.625rem; border-radius: 1rem; font-size: 0.8125rem; font-weight: 600; }
.hl-note { padding: 0.75rem 1rem; border-radius: 0.625rem; }
.hl-note p { flex: 1 1 14rem; }
.hl-accent { background: var(--hl-accent); color: var(--hl-on-accent); }
.hl-heading { position: relative; }
.hl-heading .hl-badge { position: absolute; top: -2.05rem; right: 0; }
.hl-tight { display: grid; gap: 0.25rem; align-content: start; }
.hl-good { color: var(--hl-good); }
.hl-bad { color: var(--hl-bad); }
.hl-good, .hl-bad { background: color-mix(in srgb, currentColor 10%, var(--hl-surface)); }
.hl ul { flex: 1; padding: 0 0 0 1.125rem; list-style: disc; font-size: 0.9375rem; }
.hl li + li { margin-top: 0.25rem; }
.hl li::marker { color: var(--hl-accent); }
.hl a { color: var(--hl-accent); text-decoration: underline; }
.hl :is(button, a, input, textarea) { font: inherit; }
.hl :is(button, textarea), .hl :is([type=number], [type=text]), .hl :is(.hl-primary, .hl-button) { padding: 0.5rem 0.875rem; border: 1px solid var(--hl-line); border-radius: 0.5rem; background: var(--hl-surface); color: var(--hl-text); }
.hl button, .hl :is(.hl-primary, .hl-button) { min-height: 2.625rem; font-size: 0.9375rem; font-weight: 550; text-align: center; text-decoration: none; cursor: pointer; }
.hl .hl-grid :is(button, a) { padding-inline: 0.25rem; }
.hl .hl-primary { border-color: transparent; background: var(--hl-accent); color: var(--hl-on-accent); }
.hl :is(button:enabled, a):hover { filter: brightness(0.95); }
.hl button:disabled { background: var(--hl-subtle); color: var(--hl-muted); cursor: default; }
.hl button[aria-busy=true] { opacity: 0.7; cursor: progress; }
.hl [type=text] { flex: 1 1 8rem; min-width: 0; }
.hl progress { appearance: none; width: 100%; height: 0.5rem; margin: 0.25rem 0; border: 0; border-radius: 1rem; overflow: hidden; background: var(--hl-line); }
.hl progress::-webkit-progress-bar { background: var(--hl-line); }
.hl progress::-webkit-progress-value { background: var(--hl-accent); }
.hl progress::-moz-progress-bar { background: var(--hl-accent); }
.hl textarea { display: block; width: 100%; margin-top: 0.25rem; }
.hl [type=number] { flex: none; width: 5.5rem; }
.hl [type=checkbox] { flex: none; width: 1.5rem; height: 1.5rem; accent-color: var(--hl-accent); }
.hl-field { display: flex; gap: 0.75rem; align-items: center; justify-content: space-between; font-size: 0.9375rem; }
.hl-switch { display: flex; gap: 0.75rem; padding-top: 1rem; border-top: 1px solid var(--hl-line); }
.hl [role=switch] { appearance: none; width: 2.625rem; border: 1px solid transparent; border-radius: 1rem; cursor: pointer; background: radial-gradient(circle, var(--hl-surface) 0.5rem, transparent 0.55rem) left / 1.375rem no-repeat var(--hl-muted); }
.hl [role=switch]:checked { background-color: var(--hl-accent); background-position: right; }
.hl-periods { display: flex; flex-wrap: wrap; padding: 0.25rem; border-radius: 0.625rem; background: var(--hl-subtle); color: var(--hl-text); }
.hl-periods label { position: relative; padding: 0.375rem 0.875rem; border-radius: 0.4375rem; font-size: 0.9375rem; }
.hl-periods label:has(:checked) { background: var(--hl-surface); box-shadow: 0 0 0 1px var(--hl-line); font-weight: 600; }
.hl-periods .hl-badge { margin-left: 0.5rem; }
.hl-periods input { position: absolute; inset: 0; width: 100%; height: 100%; opacity: 0; cursor: pointer; }
.hl table { width: 100%; border-collapse: collapse; font-size: 0.875rem; overflow-wrap: normal; }
.hl :is(th, td) { padding: 0.625rem 0.5rem 0.625rem 0; text-align: start; }
.hl :is(th, td):last-child { padding-right: 0; text-align: end; }
.hl td { border-top: 1px solid var(--hl-line); }
.hl dialog { width: 30rem; max-width: calc(100vw - 1.5rem); margin: auto; padding: 0; border: 0; background: none; }
.hl dialog::backdrop { background: #0009; }
.hl dl div { display: flex; gap: 1rem; justify-content: space-between; padding: 0.5rem 0; border-bottom: 1px solid var(--hl-line); }
.hl dd { font-weight: 600; text-align: end; }
`
