// Arrow keys move from a box to the nearest one in that direction.
const DIRECTIONS: Readonly<Record<string, readonly [number, number]>> = {
  ArrowLeft: [-1, 0],
  ArrowRight: [1, 0],
  ArrowUp: [0, -1],
  ArrowDown: [0, 1],
};

export function followArrow(event: KeyboardEvent): void {
  const [direction, box] = [DIRECTIONS[event.key], (event.target as Element).closest(".box")];
  if (direction === undefined || event.target instanceof HTMLInputElement || event.altKey || event.metaKey) return;
  if (box === null) {
    // In the panel, up and down scroll.
    if (event.target === document.body || direction[0] !== 0) document.querySelector<HTMLElement>(".box")?.focus();
    return;
  }
  const [[dx, dy], from] = [direction, box.getBoundingClientRect()];
  const others = [...document.querySelectorAll<HTMLElement>(".box")].flatMap((other) => {
    const { x, y } = other.getBoundingClientRect();
    const [ahead, aside] = [(x - from.x) * dx + (y - from.y) * dy, (x - from.x) * dy + (y - from.y) * dx];
    return ahead > 1 ? { other, distance: ahead + 2 * Math.abs(aside) } : [];
  });
  event.preventDefault();
  others.sort((a, b) => a.distance - b.distance)[0]?.other.focus();
}
