package remedy

// DNSDefaultRoute returns the advice for an engine that forwards no DNS queries of a container without a gateway, on
// networks with egress_allow or an egress gateway. It ends with the command, which sudo precedes.
func DNSDefaultRoute(sudo string) string {
	return "weft can give containers with --dns a default route, on all such networks of this host; " +
		"that route can replace the one of a second network; " +
		"it also sends private addresses to an egress gateway, whose firewall must then keep them from the LAN; " +
		"the plugin restarts, which ends open connections to names of egress_allow; " +
		"to accept this, type " + sudo + "weft set DNS_DEFAULT_ROUTE=true"
}
