package health

import "github.com/weftnet/weft/internal/remedy"

// These findings are about the plugin, its files, Docker and the kernel.
const (
	PluginFailed           Code = "plugin-failed"
	TaskEnded              Code = "task-ended"
	MetricsUnserved        Code = "metrics-unserved"
	SettingWrong           Code = "setting-wrong"
	NamesUnserved          Code = "names-unserved"
	ResolversOutdated      Code = "resolvers-outdated"
	StateFileMissing       Code = "state-file-missing"
	Unclaimed              Code = "unclaimed"
	PluginDamaged          Code = "plugin-damaged"
	PluginDown             Code = "plugin-down"
	DriverUnregistered     Code = "driver-unregistered"
	VersionDiffers         Code = "version-differs"
	KernelUnfit            Code = "kernel-unfit"
	KernelLacks            Code = "kernel-lacks"
	KernelOld              Code = "kernel-old"
	KernelRefuses          Code = "kernel-refuses"
	EngineUnavailable      Code = "engine-unavailable"
	EngineDiffers          Code = "engine-differs"
	EngineStricter         Code = "engine-stricter"
	EngineUnread           Code = "engine-unread"
	PoolsIgnored           Code = "pools-ignored"
	EngineOld              Code = "engine-old"
	MountMissing           Code = "mount-missing"
	NetworkUnknown         Code = "network-unknown"
	ContainerUnknown       Code = "container-unknown"
	NetworkUnknownToEngine Code = "network-forgotten"
	SpaceLow               Code = "space-low"
	FilesLow               Code = "files-low"
	LeftBehind             Code = "left-behind"
	Unchecked              Code = "unchecked"
)

func pluginKinds() map[Code]Kind {
	return map[Code]Kind{
		PluginFailed: {
			Severity: Error, Title: "the plugin has failed",
			Follows: "every request from Docker fails with that error: no container with a weft network starts; running ones keep their traffic",
			Do:      "fix the cause in the error; the plugin tries again by itself",
		},
		TaskEnded: {
			Severity: Error, Title: "a background task has failed and is restarting",
			Follows: "repairs, DHCP renewals or cluster updates may be delayed",
			Do:      "look for the reason with `weft logs`",
		},
		MetricsUnserved: {
			Severity: Warning, Title: "metrics and the web page are unavailable",
			Follows: "Prometheus and browsers get no answer; networks are not affected",
			Do:      "stop the program that uses the port, or choose another with weft set METRICS=ADDRESS:PORT; weft tries again by itself",
		},
		SettingWrong: {
			Severity: Warning, Title: "a setting is wrong",
			Follows: "the plugin works, but not as the setting was meant",
			Do:      "correct it with weft set KEY=VALUE: docs/plugin.md, Settings",
		},
		NamesUnserved: {
			Severity: Warning, Title: "weft's DNS finds no containers",
			Follows: "the host and other hosts do not find the network's containers by name",
			Do:      "run weft install --docker-socket, " + remedy.SocketRisk + ": docs/plugin.md, Docker's socket",
		},
		ResolversOutdated: {
			Severity: Warning, Title: "weft's DNS asks other servers than the host does",
			Follows: "containers that use weft's DNS or egress_allow may not find outside names",
			Do:      "type `weft set --restart`; on a host with systemd, `weft install` also makes weft follow later changes",
		},
		StateFileMissing: {
			Severity: Warning, Title: "a file is missing from weft's state directory, which docker plugin rm deletes",
			Follows: "weft cannot reach this service, and new containers on its networks may not start",
			Do:      "put the token, certificate or socket there again",
		},
		Unclaimed: {
			Severity: Note, Title: "some of weft's interfaces or rules belong to no known network",
			Follows: "weft leaves them as they are, because running containers may use them",
			Do: "weft network restore, if Docker still has their networks; " +
				"otherwise stop these containers, then weft network forget unclaimed, which deletes the interfaces and rules",
		},
		PluginDamaged: {
			Severity: Error, Title: "the plugin's files are damaged",
			Follows: "the plugin does not start, or cannot set up networks; replacing the files keeps its records and settings",
			Do:      "unpack the bundle again, and type weft-plugin/weft install; with the package: weft install",
		},
		PluginDown: {
			Severity: Error, Title: "no plugin answers", From: []Code{EngineUnavailable, PluginDamaged},
			Follows: "containers with a weft network do not start, and nothing is repaired; running ones keep their traffic",
			Do:      "docker plugin enable weft",
		},
		DriverUnregistered: {
			Severity: Error, Title: "the plugin runs, but Docker lacks its network driver",
			Follows: "containers with a weft network do not start, and no such network can be created",
			Do:      "weft set --restart",
		},
		VersionDiffers: {
			Severity: Note, Title: "this command and the plugin have different versions",
			Follows: "the command may not understand all that the plugin says",
			Do:      "run `weft-plugin/weft install` from the newer bundle: docs/upgrade.md",
		},
		KernelUnfit: {
			Severity: Error, Title: "missing in this kernel, and needed for every network",
			Follows: "no network can be created",
			Do:      "use a kernel of your distribution, with its modules installed",
		},
		KernelLacks: {
			Severity: Note, Title: "missing in this kernel",
			Follows: "networks and containers that need it are refused; all others work",
			Do:      "if you need it, install the package with your kernel's modules, such as Ubuntu's linux-modules-extra",
		},
		KernelOld: {
			Severity: Note, Title: "this kernel is too old for some features",
			Follows: "these features do not work on this host; all others do",
			Do:      "boot a newer kernel if you need them; docs/install.md lists the alternatives",
		},
		KernelRefuses: {
			Severity: Note, Title: "in a user namespace, this kernel refuses rules that write into packets",
			Follows: "the options dscp, vip and publish=all are refused, swarm services have no virtual address, " +
				"and nft 1.0 cannot load a saved ruleset that has weft's tables",
			Do: "if you need one of these, run Docker in a virtual machine; for services, use --endpoint-mode dnsrr",
		},
		EngineUnavailable: {
			Severity: Warning, Title: "Docker does not answer", From: []Code{MountMissing},
			Follows: "containers neither start nor stop, and names are missing here",
			Do:      "systemctl status docker",
		},
		EngineDiffers: {
			Severity: Note, Title: "weft does not follow a setting of Docker",
			Follows: "weft's networks behave differently from Docker's own",
			Do:      "see docs/parity.md",
		},
		EngineStricter: {
			Severity: Warning, Title: "weft is more open than Docker's settings allow",
			Follows: "traffic passes that Docker's own network would stop or protect",
			Do:      "see docs/parity.md",
		},
		EngineUnread: {
			Severity: Note, Title: "Docker's network settings are not known for certain",
			Follows: "weft's networks may be more open than Docker's own",
			Do:      "compare dockerd's flags and daemon.json with docs/parity.md",
		},
		PoolsIgnored: {
			Severity: Warning, Title: "automatic subnets do not come from Docker's default-address-pools",
			Follows: "a network may get a subnet that your site uses, whose machines then cannot reach this host",
			Do:      "type weft set POOLS=CIDR:SIZE",
		},
		EngineOld: {
			Severity: Warning, Title: "this version of Docker is older than those that weft is tested with",
			Follows: "weft may not work",
			Do:      "install Docker 20.10 or later",
		},
		MountMissing: {
			Severity: Warning, Title: "a path that the plugin mounts may be missing when Docker starts",
			Follows: "Docker then crashes at every start, and no container runs",
			Do:      "remove the path with `weft set engine.source=`",
		},
		NetworkUnknown: {
			Severity: Error, Title: "Docker has a network that weft does not know",
			Follows: "its containers do not start again",
			Do:      "weft network restore",
			From:    []Code{StateFileMissing},
		},
		ContainerUnknown: {
			Severity: Warning, Title: "weft has lost its record of a running container",
			Follows: "nothing is repaired for it; on a LAN, it also loses its host access, its published ports and its lease",
			Do:      "weft network restore",
		},
		NetworkUnknownToEngine: {
			Severity: Warning, Title: "weft has a network that Docker does not know",
			Follows: "its subnet stays in use",
			Do:      "weft network forget ID",
		},
		SpaceLow: {
			Severity: Warning, Title: "the disk with weft's records is nearly full",
			Follows: "on a full disk, no network or container with a weft network can be created",
			Do:      "free some space: docker system df",
		},
		FilesLow: {
			Severity: Warning, Title: "the plugin has used most of the files that it may open",
			Follows: "soon no more ports can be published",
			Do:      "publish fewer ports, or raise LimitNOFILE= of Docker and containerd",
		},
		LeftBehind: {
			Severity: Error, Title: "weft has left something on this host",
			Follows: "subnets and names stay in use",
			Do:      "weft uninstall",
		},
		Unchecked: {
			Severity: Warning, Title: "not everything could be checked",
			Follows: "something may be wrong that is not listed here",
			Do:      "remove the cause that the message names, and run `weft doctor` again",
		},
	}
}
