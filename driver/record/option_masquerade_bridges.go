package record

// OptionMasqueradeBridges makes a network's published ports see clients on the host's other bridges as Docker's do: at
// the gateway's address.
const OptionMasqueradeBridges = "masquerade_bridges"

// ReplyBridges is the stored form of masquerade_bridges=true, which masquerades some of the clients that [ReplySame]
// does. Releases without the option ignore this value, whereas a new field would keep them from starting.
const ReplyBridges Reply = "bridges"

func setMasqueradeBridges(s *settings, v string) error {
	on, err := parseBool(v)
	if on && s.Reply != ReplySame {
		s.Reply = ReplyBridges
	}
	return err
}
