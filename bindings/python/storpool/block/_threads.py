"""Runs blocking calls on other threads. Executors refuse work once the main thread has returned."""
import asyncio
import concurrent.futures
import threading
from collections.abc import Callable


def start[T](work: Callable[[], T]) -> concurrent.futures.Future[T]:
    future: concurrent.futures.Future[T] = concurrent.futures.Future()
    future.set_running_or_notify_cancel()

    def run() -> None:
        try:
            future.set_result(work())
        except BaseException as error:
            future.set_exception(error)

    try:
        threading.Thread(target=run, daemon=True).start()
    except RuntimeError:  # The interpreter is exiting.
        run()
    return future


def start_async[T](work: Callable[[], T]) -> asyncio.Future[T]:
    return asyncio.wrap_future(start(work))
