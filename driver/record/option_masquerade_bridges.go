package record

// OptionMasqueradeBridges makes a network's published ports see clients on the host's other bridges as Docker's do: at
// the gateway's address. It is accepted where it changes nothing, so that a moved project can add egress=engine.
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
