// The client's side of SCRAM-SHA-256 (RFC 5802), with which PostgreSQL checks a password.

package main

import (
	"crypto/hmac"
	"crypto/pbkdf2"
	"crypto/rand"
	"crypto/sha256"
	"crypto/subtle"
	"encoding/base64"
	"encoding/binary"
	"fmt"
	"os"
	"strconv"
	"strings"
)

// The codes of PostgreSQL's authentication messages that need a reply.
const (
	asksForLogin = 10
	asksForProof = 11
)

// Replies to an authentication message with the password in PGPASSWORD. The server's own proof is not checked.
func (db *database) authenticate(message []byte) error {
	switch binary.BigEndian.Uint32(message) {
	case asksForLogin:
		db.greeting = "n=,r=" + rand.Text()
		first := "n,," + db.greeting
		return db.send("p", string(binary.BigEndian.AppendUint32([]byte("SCRAM-SHA-256\x00"), uint32(len(first))))+first)
	case asksForProof:
		final, err := prove(os.Getenv("PGPASSWORD"), db.greeting, string(message[4:]))
		if err != nil {
			return err
		}
		return db.send("p", final)
	}
	return nil
}

// The challenge has the form r=NONCE,s=SALT,i=ITERATIONS.
func prove(password, greeting, challenge string) (string, error) {
	fields := strings.Split(challenge, ",")
	if len(fields) != 3 {
		return "", fmt.Errorf("unknown challenge %q", challenge)
	}
	salt, err := base64.StdEncoding.DecodeString(strings.TrimPrefix(fields[1], "s="))
	if err != nil {
		return "", err
	}
	iterations, err := strconv.Atoi(strings.TrimPrefix(fields[2], "i="))
	if err != nil {
		return "", err
	}
	salted, err := pbkdf2.Key(sha256.New, password, salt, iterations, sha256.Size)
	if err != nil {
		return "", err
	}
	// "biws" is "n,," in Base64: no channel binding.
	final := "c=biws," + fields[0]
	key := sign(salted, "Client Key")
	stored := sha256.Sum256(key)
	proof := sign(stored[:], greeting+","+challenge+","+final)
	subtle.XORBytes(proof, proof, key)
	return final + ",p=" + base64.StdEncoding.EncodeToString(proof), nil
}

func sign(key []byte, text string) []byte {
	mac := hmac.New(sha256.New, key)
	mac.Write([]byte(text))
	return mac.Sum(nil)
}
