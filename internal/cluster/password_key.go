package cluster

import (
	"crypto/pbkdf2"
	"crypto/sha256"
)

const (
	KeyLen = 32 // bytes: AES-256
	// keyRounds is what OWASP asks for with PBKDF2 and SHA-256. It takes a host
	// a few tenths of a second when it starts, and whoever has recorded a packet
	// as long for each password that he tries.
	keyRounds = 600_000
	// keySalt is not secret and the same everywhere: all hosts must get the same
	// key out of a password without having talked to each other.
	keySalt = "github.com/weftnet/weft overlay gossip 1"
)

// Key makes the key of a password: PBKDF2-HMAC-SHA-256 with a fixed salt. It is
// slow on purpose, because people choose passwords that can be guessed.
func Key(password string) []byte {
	k, err := pbkdf2.Key(sha256.New, password, []byte(keySalt), keyRounds, KeyLen)
	if err != nil {
		panic(err) // the parameters are constants, and allowed
	}
	return k
}
