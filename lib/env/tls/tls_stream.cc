#include "lib/env/tls/tls_stream.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::env {

TlsStream::~TlsStream() { SSL_free(ssl_); }

absl::Status TlsStream::Begin() {
  SP_CHECK(ssl_ == nullptr);
  auto credentials = source_();
  if (!credentials.ok()) return credentials.status();
  credentials_ = *std::move(credentials);
  ssl_ = SSL_new(credentials_->context());
  in_ = BIO_new(BIO_s_mem());
  out_ = BIO_new(BIO_s_mem());
  SP_CHECK(ssl_ != nullptr && in_ != nullptr && out_ != nullptr);
  SSL_set_bio(ssl_, in_, out_);
  // Else a server that shows any certificate in place of the shared key would be taken.
  if (connecting_) SSL_set_verify(ssl_, SSL_VERIFY_PEER, nullptr);
  connecting_ ? SSL_set_connect_state(ssl_) : SSL_set_accept_state(ssl_);
  return absl::OkStatus();
}

absl::Status TlsStream::StartTls(std::span<const uint8_t> last) {
  SP_RETURN_IF_ERROR(Begin());
  inner_->Send(last);
  return absl::OkStatus();
}

void TlsStream::OnConnected() {
  connecting_ = true;
  const absl::Status begun = Begin();
  begun.ok() ? Receive() : Fail(begun);
}

absl::Status TlsStream::OnFirstByte(uint8_t byte) {
  const Begins begins = std::exchange(begins_, Begins::kWhenTold);
  if (byte == SSL3_RT_HANDSHAKE) return Begin();
  if (begins == Begins::kIfPeerDoes) return absl::OkStatus();
  return absl::PermissionDeniedError(
      "it does not encrypt, but encryption is required: set STORPOOL_ENCRYPTION=data on it");
}

void TlsStream::Send(std::span<const uint8_t> bytes) {
  if (ssl_ == nullptr) return inner_->Send(bytes);
  // A record at a time, which stays in the processor's cache on its way.
  while (!closed_ && !has_gap_ && !bytes.empty()) {
    size_t written = 0;
    // Memory takes it all, unless the peer has stopped in the middle of a message of TLS itself.
    has_gap_ =
        SSL_write_ex(ssl_, bytes.data(), std::min(bytes.size(), record_.size()), &written) != 1;
    bytes = bytes.subspan(written);
    SendSecured();
  }
}

void TlsStream::Send(Buffer buffer) {
  if (ssl_ == nullptr) return inner_->Send(std::move(buffer));
  Send(buffer.span());
}

void TlsStream::SendSecured() {
  char* data = nullptr;
  const long size_bytes = BIO_get_mem_data(out_, &data);
  if (size_bytes <= 0) return;
  inner_->Send({reinterpret_cast<const uint8_t*>(data), static_cast<size_t>(size_bytes)});
  BIO_reset(out_);
}

void TlsStream::Close() {
  closed_ = true;
  inner_->Close();
}

std::span<uint8_t> TlsStream::DirectTarget() {
  const bool is_clear = ssl_ == nullptr && begins_ == Begins::kWhenTold;
  return is_clear ? handler_->DirectTarget() : std::span<uint8_t>();
}

void TlsStream::OnBytes(std::span<const uint8_t> bytes) {
  if (bytes.empty()) return;
  if (begins_ != Begins::kWhenTold) {
    if (const absl::Status s = OnFirstByte(bytes[0]); !s.ok()) return Fail(s);
  }
  if (ssl_ == nullptr) return handler_->OnBytes(bytes);
  if (has_gap_) return Fail(absl::DataLossError("TLS: the peer sent a truncated message"));
  size_t written = 0;
  SP_CHECK(BIO_write_ex(in_, bytes.data(), bytes.size(), &written) == 1 && written == bytes.size());
  Receive();
}

void TlsStream::Receive() {
  while (!closed_) {
    const std::span<uint8_t> direct = handler_->DirectTarget();
    const std::span<uint8_t> target = direct.empty() ? std::span<uint8_t>(record_) : direct;
    size_t size_bytes = 0;
    ERR_clear_error();
    const int result = SSL_read_ex(ssl_, target.data(), target.size(), &size_bytes);
    const int error = SSL_get_error(ssl_, result);
    SendSecured();  // the handshake, or why it failed
    if (connecting_ && SSL_is_init_finished(ssl_) == 1) {
      connecting_ = false;
      handler_->OnConnected();
      if (closed_) return;
    }
    if (result == 1 && direct.empty()) {
      handler_->OnBytes(target.first(size_bytes));
    } else if (result == 1) {
      handler_->OnFilled(size_bytes);
    } else if (error == SSL_ERROR_WANT_READ) {
      return;
    } else {
      const char* reason = ERR_reason_error_string(ERR_peek_error());
      const absl::Status status = error == SSL_ERROR_ZERO_RETURN
                                      ? absl::UnavailableError("the peer has ended it")
                                      : absl::UnauthenticatedError(absl::StrCat(
                                            "TLS: ", reason == nullptr ? "broken off" : reason));
      return Fail(status);
    }
    // OpenSSL takes long to find out that there is nothing.
    if (BIO_ctrl_pending(in_) == 0 && SSL_has_pending(ssl_) == 0) return;
  }
}

void TlsStream::Fail(const absl::Status& reason) {
  Close();
  handler_->OnClosed(reason);
}

}  // namespace storpool::env
