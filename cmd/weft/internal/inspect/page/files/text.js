// Text for people. What comes from elsewhere becomes text nodes, never markup.

export function node(name, {text, ...attributes} = {}, ...children) {
  const n = document.createElement(name);
  for (const [k, v] of Object.entries(attributes)) {
    if (k.startsWith('on')) n.addEventListener(k.slice(2), v);
    else if (v !== undefined && v !== false) n.setAttribute(k, v === true ? '' : v);
  }
  if (text !== undefined) n.textContent = text;
  n.append(...children.flat().filter(Boolean));
  return n;
}

export const clip = (s, most) => s.length > most ? s.slice(0, most - 1) + '…' : s;

// clipMiddle keeps the end of a name, which is where the names of one Compose project differ.
export const clipMiddle = (s, most) => s.length > most ? s.slice(0, most - 9) + '…' + s.slice(-8) : s;

export const count = (n, name) => `${n} ${name}${n === 1 ? '' : 's'}`;

// bits formats a rate of bytes per second.
export function bits(bytes) {
  let n = bytes * 8, unit = 0;
  for (; n >= 1000 && unit < 4; unit++) n /= 1000;
  return `${n < 10 && unit ? n.toFixed(1) : Math.round(n)} ${['', 'k', 'M', 'G', 'T'][unit]}bit/s`;
}

export const time = at => at.toLocaleTimeString(undefined, {hour12: false});
