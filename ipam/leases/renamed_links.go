package leases

// NotePresentName records what a link is called now. A pool keeps the name that its link had at first, so two pools on
// one LAN can have different names for it.
func (h *Manager) NotePresentName(link, present string) { h.presentNames.Store(link, present) }

// SameLink reports whether the link names of two pools mean one link.
func (h *Manager) SameLink(a, b string) bool {
	presentA, known := h.presentNames.Load(a)
	presentB, _ := h.presentNames.Load(b)
	return a == b || known && presentA == presentB
}
