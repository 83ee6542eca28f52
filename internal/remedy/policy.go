package remedy

// NoDNSServer is a value of --dns with which a container finds other containers, and no outside name.
const NoDNSServer = "127.0.0.1"

// OwnDNS says how containers get a DNS server, which Docker then asks from inside them.
func OwnDNS(containers, server string) string {
	return "give " + containers + " `dns: " + server + "` (without Compose: --dns " + server + ")"
}

// ChooseGroup says how a container joins the group that has its name, or stays out of it.
func ChooseGroup(group string) string {
	return "to restrict it, write `group: " + group + "` into the driver_opts of its network (without Compose: driver-opt=group=" + group + "); " +
		"if the rule means other containers, write `group: none`"
}
