"""Print all Swim events, including those that arrive while this program is not running."""

import asyncio
from pathlib import Path

from vizd.client.messages import Batch, Gap
from vizd.client.subscriber import Subscriber
from vizd.client.subscription import Subscription

POSITION = Path("position")


def store(position: str) -> None:
    """Replace the file in one step, so that a crash cannot leave half a position."""
    new = POSITION.with_name("position.new")
    new.write_text(position)
    new.replace(POSITION)


async def main(position: str | None) -> None:
    subscription = Subscription(types=["swim"], position=position, state="none", max_lag_ms=0)
    async with Subscriber("http://127.0.0.1:9090", subscription, wait=True) as stream:
        async for message in stream:
            match message:
                case Batch():
                    for event in message.data.events:
                        print(event["event"]["data"])
                case Gap():
                    print(f"events are missing: {message.reason}")
            if stream.position:
                store(stream.position)


asyncio.run(main(POSITION.read_text() if POSITION.exists() else None))
