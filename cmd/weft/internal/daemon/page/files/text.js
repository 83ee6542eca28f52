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

const originals = new WeakMap(); // the markup of an element when it was rendered

// render gives an element new children. Old ones that were built alike stay, so that people can select text, and use a
// menu. The focus stays on the button with the same data-key.
export function render(element, children) {
  const focused = element.contains(document.activeElement) && document.activeElement.dataset.key;
  const old = Map.groupBy(element.children, child => originals.get(child));
  const wanted = new Set();
  for (const child of children.filter(Boolean)) {
    const markup = child.outerHTML;
    originals.set(child, markup);
    wanted.add(old.get(markup)?.shift() ?? child);
  }
  for (const child of [...old.values()].flat()) child.remove();
  let next = element.firstElementChild;
  for (const child of wanted) {
    if (child === next) next = next.nextElementSibling;
    else element.insertBefore(child, next);
  }
  if (focused) [...element.querySelectorAll('button')].find(b => b.dataset.key === focused)?.focus({preventScroll: true});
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

export const dateAndTime = at => at.toLocaleString(undefined, {dateStyle: 'medium', timeStyle: 'medium', hourCycle: 'h23'});

export const name = item => item.name || item.addresses?.[0] || item.mac;

// identity is the same for all hosts' parts of an overlay. For any other item, it is the ID.
export const identity = item => item.mode === 'overlay' && item.wire || item.id;

export const hint = (text, command) => node('p', {class: 'hint', text}, command && node('code', {text: command}));

export const order = new Intl.Collator(undefined, {numeric: true}).compare;

// IDs, MAC addresses and IPv6 addresses contain short words such as "db" by chance.
const hexadecimal = /[0-9a-f]{9,}|([0-9a-f]{0,4}:){2,}[0-9a-f]*/g, shortWord = /^\w{1,3}$/;

// withColons spells published ports as -p does: 8080→80 and 8080->80 become 8080:80.
export const withColons = text => text.replace(/→|->/g, ':');

// matches reports whether all words of a search occur in the names or the details of something.
export function matches(words, names, details) {
  const text = [...names, ...details].join(' ').toLowerCase();
  const plain = [...names, text.replace(hexadecimal, ' ')].join(' ').toLowerCase();
  return words.every(w => shortWord.test(w) ? plain.includes(w) : withColons(text).includes(withColons(w)));
}

const minute = 60, hour = 60 * minute, day = 24 * hour;

// leaseTime says how much of a DHCP lease is left at a time.
export function leaseTime(lease, at) {
  const left = (new Date(lease.expires) - at) / 1000;
  if (lease.refused) return 'refused';
  if (left <= 0) return 'expired';
  if (left < 2 * hour) return `${Math.ceil(left / minute)} min left`;
  if (left < 2 * day) return `${Math.round(left / hour)} h left`;
  if (left < 100 * 365 * day) return `${Math.round(left / day)} days left`;
  return 'infinite'; // DHCP encodes that as 136 years
}
