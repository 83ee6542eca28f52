package optionspec

// settings has the names that `weft set` takes. Docker reads them from plugin.json, and a test compares the two.
var settings = []string{
	"DNS_DEFAULT_ROUTE", "ENCRYPT", "FORWARD_GUARD", "GOSSIP_PORT", "GRACE", "HISTORY", "HOST_BINDING", "HOST_FIREWALL", "INSTANCE", "JOIN",
	"LOG_FORMAT", "LOG_LEVEL", "METRICS", "PEERS", "POOLS", "SCOPE", "SECRET", "STORE", "STORE_CA", "STORE_CERT", "STORE_KEY",
	"STORE_PASSWORD", "STORE_USER", "UNDERLAY", "engine.source",
}
