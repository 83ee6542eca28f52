package remedy

// DNSDefaultRoute returns the advice for an engine that forwards no DNS queries of a container without a gateway, on
// networks with egress_allow or an egress gateway. It ends with the command, which sudo precedes.
func DNSDefaultRoute(sudo string) string {
	return "weft can give containers with --dns a default route, but that can replace the one of a second network, " +
		"and sends private addresses to an egress gateway too; " +
		"to accept this and restart the plugin, which ends open connections to names of egress_allow, " +
		"type " + sudo + "weft set DNS_DEFAULT_ROUTE=true"
}
