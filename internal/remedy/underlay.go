package remedy

// StartVPN returns the advice for a host whose way to the other hosts is gone. A stopped VPN leaves no sign that it was
// one, so the advice for another underlay, otherwise, always comes second and with its risk.
func StartVPN(otherwise string) string {
	return "start the VPN, if one connects the hosts; otherwise " + otherwise + ", which takes the overlay out of a VPN's encryption"
}
