"""Verifies an envelope with securesystemslib, and prints it with a new signature of that library and a later time of issue.

Usage: dsse.py PRIVATE-KEY ENVELOPE
"""

import json
import sys
from datetime import UTC, datetime
from pathlib import Path

from cryptography.hazmat.primitives.serialization import load_pem_private_key
from securesystemslib.dsse import Envelope
from securesystemslib.signer import CryptoSigner, SSlibKey

private = load_pem_private_key(Path(sys.argv[1]).read_bytes(), None)
written = json.loads(Path(sys.argv[2]).read_text())
public = SSlibKey.from_crypto(private.public_key(), keyid=written["signatures"][0]["keyid"])
envelope = Envelope.from_dict(written)
envelope.verify([public], 1)

statement = json.loads(envelope.payload)
statement["predicate"]["issuedAt"] = datetime.now(UTC).isoformat()
copy = Envelope(json.dumps(statement, indent=1).encode(), envelope.payload_type, {})
copy.sign(CryptoSigner(private))
print(json.dumps(copy.to_dict()))
