package plugin

// OptionPrefix begins the names of Docker's own options.
const OptionPrefix = "com.docker.network."

// Users give these options to Docker's built-in drivers with -o. The engine sends them in [OptionGeneric].
const (
	OptionMTU               = "com.docker.network.driver.mtu"
	OptionIfacePrefix       = "com.docker.network.container_iface_prefix"
	OptionHostIPv4          = "com.docker.network.host_ipv4"
	OptionHostIPv6          = "com.docker.network.host_ipv6"
	OptionAdvertiseCount    = "com.docker.network.advertise_addr_nmsgs"
	OptionAdvertiseInterval = "com.docker.network.advertise_addr_ms"
	OptionICC               = "com.docker.network.bridge.enable_icc"
	OptionMasquerade        = "com.docker.network.bridge.enable_ip_masquerade"
	OptionHostBinding       = "com.docker.network.bridge.host_binding_ipv4"
	OptionInhibitIPv4       = "com.docker.network.bridge.inhibit_ipv4"
	OptionGateway4          = "com.docker.network.bridge.gateway_mode_ipv4"
	OptionGateway6          = "com.docker.network.bridge.gateway_mode_ipv6"
	OptionTrusted           = "com.docker.network.bridge.trusted_host_interfaces"
)

// NoAnnouncements is the value of OptionAdvertiseCount that weft's commands give to LAN networks. For a remote driver, the
// engine's ARP announcements are for 0.0.0.0: they tell nobody anything, but count against a switch's limit. weft sends
// its own, for both IP families.
const NoAnnouncements = "0"
