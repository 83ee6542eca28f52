package leases

// NotePresentName records what a link is called now. A pool keeps the name that its link had at first, so two pools on
// one LAN can have different names for it.
func (m *Manager) NotePresentName(link, present string) { m.presentNames.Store(link, present) }

// SameLink reports whether the link names of two pools mean one link.
func (m *Manager) SameLink(a, b string) bool {
	presentA, known := m.presentNames.Load(a)
	presentB, _ := m.presentNames.Load(b)
	return a == b || known && presentA == presentB
}
