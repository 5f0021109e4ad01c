"""Fine-tunes the last layer of a sentence encoder, and resumes from the checkpoint in a directory.

Usage: train.py DIRECTORY STEPS. Prints the Unix time in milliseconds and the number of each step.
"""

import hashlib
import os
import random
import signal
import sys
import threading
import time
from pathlib import Path

import torch
from transformers import AutoModel, AutoTokenizer, BatchEncoding

MODEL = "sentence-transformers/all-MiniLM-L6-v2"
CHECKPOINT_EVERY = 10
BATCH = 8
ITEMS = ["amber", "cloth", "furs", "grain", "herring", "salt", "timber", "wax"]
PORTS = ["Bergen", "Bruges", "Gdansk", "London", "Lubeck", "Riga", "Tallinn", "Visby"]


def sentence_pairs(step: int) -> tuple[list[str], list[str]]:
    """Returns the questions of a step, and the matching answers."""
    cargoes = random.Random(step).sample([(item, port) for item in ITEMS for port in PORTS], BATCH)
    questions = [f"Which ship takes {item} to {port}?" for item, port in cargoes]
    answers = [f"This cog is bound for {port} with a load of {item}." for item, port in cargoes]
    return questions, answers


def embed(model: torch.nn.Module, tokens: BatchEncoding) -> torch.Tensor:
    states = model(**tokens).last_hidden_state
    return torch.nn.functional.normalize((states * tokens["attention_mask"].unsqueeze(-1)).sum(1))


def save(content: object, path: Path) -> None:
    """Replaces the file by a rename, so that each copy of the volume has a whole file."""
    partial = path.with_suffix(".partial")
    with partial.open("wb") as file:
        torch.save(content, file)
        file.flush()
        os.fsync(file.fileno())
    partial.replace(path)


def train(directory: Path, steps: int) -> int:
    """Returns the exit code."""
    stopping = threading.Event()
    signal.signal(signal.SIGTERM, lambda *_: stopping.set())
    torch.set_num_threads(1)
    tokenizer = AutoTokenizer.from_pretrained(MODEL)
    model = AutoModel.from_pretrained(MODEL).requires_grad_(False).train()
    layer = model.encoder.layer[-1].requires_grad_(True)
    optimizer = torch.optim.AdamW(layer.parameters(), lr=1e-4)

    checkpoint, done = directory / "checkpoint.pt", 0
    if checkpoint.exists():
        state = torch.load(checkpoint)
        layer.load_state_dict(state["layer"])
        optimizer.load_state_dict(state["optimizer"])
        done = state["done"]

    for step in range(done, steps):
        # With a seed for each step, a resumed run computes the same weights as an undisturbed run.
        torch.manual_seed(step)
        questions, answers = (embed(model, tokenizer(texts, padding=True, return_tensors="pt")) for texts in sentence_pairs(step))
        loss = torch.nn.functional.cross_entropy(20 * questions @ answers.T, torch.arange(BATCH))
        optimizer.zero_grad()
        torch.autograd.backward(loss)
        optimizer.step()
        print(time.time_ns() // 1_000_000, "step", step, flush=True)
        must_stop = stopping.is_set()
        if must_stop or (step + 1) % CHECKPOINT_EVERY == 0:
            save({"layer": layer.state_dict(), "optimizer": optimizer.state_dict(), "done": step + 1}, checkpoint)
        if must_stop:
            # The exit code 0 would complete the job.
            return 128 + signal.SIGTERM

    save(model.state_dict(), directory / "model.pt")
    weights = b"".join(parameter.detach().numpy().tobytes() for parameter in layer.parameters())
    (directory / "result").write_text(hashlib.sha256(weights).hexdigest())
    print("result", (directory / "result").read_text(), flush=True)
    return 0


if __name__ == "__main__":
    sys.exit(train(Path(sys.argv[1]), int(sys.argv[2])))
