package page

import "fmt"

// misleadingLines lists the lines of shared networks that run along the line of another one, or through a node. It reads
// their points from the drawn graph.
const misleadingLines = `(() => {
	const cy = document.querySelector('#graph')._cyreg.cy, found = [];
	const segments = cy.edges('.line, .drop').toArray().flatMap(edge => {
		const points = [edge.sourceEndpoint(), ...edge.segmentPoints() ?? [], edge.targetEndpoint()];
		return points.slice(1).map((b, i) => {
			const a = points[i];
			return {edge, x1: Math.min(a.x, b.x), x2: Math.max(a.x, b.x), y1: Math.min(a.y, b.y), y2: Math.max(a.y, b.y)};
		});
	});
	const upright = s => s.x2 - s.x1 < 1;
	const near = (a, b, gap) => a.x1 < b.x2 + gap && b.x1 < a.x2 + gap && a.y1 < b.y2 + gap && b.y1 < a.y2 + gap;
	for (const s of segments) {
		for (const other of segments) {
			if (s.edge.source().id() < other.edge.source().id() && upright(s) === upright(other) && near(s, other, 8)) {
				found.push(s.edge.id() + ' runs along ' + other.edge.id());
			}
		}
		for (const node of cy.nodes(':childless').difference(s.edge.connectedNodes()).toArray()) {
			if (near(s, node.boundingBox({includeLabels: false}), 0)) found.push(s.edge.id() + ' runs through ' + node.id());
		}
	}
	return segments.length ? found.join('\n') : 'there are no lines';
})()`

// useLines looks at hosts that have overlays and LANs, in windows that arrange them differently.
func useLines(b *browser) {
	for _, c := range []struct{ lans, peers int }{{1, 1}, {5, 1}, {2, 6}} {
		s := newSite()
		for i := range c.lans {
			s.network("macvlan", fmt.Sprintf("192.168.%d.0/24", i+1), 0, fmt.Sprint("camera-", i))
			s.Networks[i].Link = fmt.Sprint("eth", i)
		}
		s.network("overlay", "10.44.0.0/16", 4242, "web", "api")
		for i := range c.peers {
			s.other(fmt.Sprint("peer-", i), byte(i+2), 2)
		}
		b.open(s.config(), "")
		for _, width := range []int{1600, 900, 500} {
			name := fmt.Sprintf("lines-%d-lans-%d-peers-%d", c.lans, c.peers, width)
			b.Resize(width, 900)
			b.showPicture()
			b.Shot(name)
			if got := b.Eval(misleadingLines); got != "" {
				b.T.Errorf("%s:\n%s", name, got)
			}
		}
	}
}

// useOverlay selects an overlay that three hosts share, and searches for it.
func useOverlay(b *browser) {
	b.Resize(1600, 900)
	b.open(recordingShop().configWithSocket(), "")
	b.has("#summary", "3 networks")
	b.showPicture()
	b.tap("shop · overlay")
	b.Shot("overlay")
	b.has("#panel", "12 endpoints", "web · 10.44.0.2", "web2 · 10.44.2.10 on beta", "10.44.3.12 on gamma")
	b.Click("#view")
	b.search("shop")
	b.hasCount("#endpoints tbody tr", 12)
	b.has("#matches", "13")
	b.Keys("Enter")
	b.has("#panel", "overlay network", "12 endpoints")
}
