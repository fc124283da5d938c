#include "lib/env/tls/tls_stream.h"

#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/ssl.h>

#include <algorithm>
#include <cstring>

#include "absl/strings/str_cat.h"
#include "lib/base/check.h"

namespace storpool::env {

TlsStream::~TlsStream() { SSL_free(ssl_); }

// OpenSSL reads from the receive buffer and writes to the send queue, with no buffer in between.
BIO* TlsStream::NewBio() {
  static const BIO_METHOD* const kMethod = [] {
    BIO_METHOD* method = BIO_meth_new(BIO_get_new_index() | BIO_TYPE_SOURCE_SINK, "stream");
    SP_CHECK(method != nullptr);
    BIO_meth_set_write_ex(method, [](BIO* bio, const char* from, size_t size_bytes, size_t* done) {
      Stream& inner = *static_cast<TlsStream*>(BIO_get_data(bio))->inner_;
      inner.Send({reinterpret_cast<const uint8_t*>(from), size_bytes});
      *done = size_bytes;
      return 1;
    });
    BIO_meth_set_read_ex(method, [](BIO* bio, char* to, size_t size_bytes, size_t* done) {
      std::span<const uint8_t>& incoming = static_cast<TlsStream*>(BIO_get_data(bio))->incoming_;
      *done = std::min(size_bytes, incoming.size());
      if (*done == 0) {
        BIO_set_retry_read(bio);
        return -1;
      }
      BIO_clear_retry_flags(bio);
      std::memcpy(to, incoming.data(), *done);
      incoming = incoming.subspan(*done);
      return 1;
    });
    BIO_meth_set_ctrl(
        method, [](BIO*, int command, long, void*) { return command == BIO_CTRL_FLUSH ? 1L : 0L; });
    return method;
  }();
  BIO* bio = BIO_new(kMethod);
  SP_CHECK(bio != nullptr);
  BIO_set_data(bio, this);
  BIO_set_init(bio, 1);
  return bio;
}

absl::Status TlsStream::Begin() {
  SP_CHECK(ssl_ == nullptr);
  auto credentials = source_();
  if (!credentials.ok()) return credentials.status();
  credentials_ = *std::move(credentials);
  ssl_ = SSL_new(credentials_->context());
  SP_CHECK(ssl_ != nullptr);
  SSL_set_app_data(ssl_, &key_name_);
  SSL_set_bio(ssl_, NewBio(), NewBio());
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
  while (!closed_ && !has_gap_ && !bytes.empty()) {
    const auto part = bytes.first(std::min(bytes.size(), kRecordBytes - gathered_bytes_));
    bytes = bytes.subspan(part.size());
    if (part.size() == kRecordBytes) {
      Seal(part);
      continue;
    }
    std::memcpy(gathered_.data() + gathered_bytes_, part.data(), part.size());
    gathered_bytes_ += part.size();
    if (gathered_bytes_ == kRecordBytes) SealGathered();
  }
  if (gathered_bytes_ > 0) inner_->Send(std::span<const uint8_t>());  // asks for BeforeTransmit
}

void TlsStream::Send(Buffer buffer) {
  if (ssl_ == nullptr) return inner_->Send(std::move(buffer));
  Send(buffer.span());
}

// The queue takes everything, so this fails only if the peer has stopped in the middle of a message
// of TLS itself.
void TlsStream::Seal(std::span<const uint8_t> bytes) {
  size_t written = 0;
  has_gap_ = SSL_write_ex(ssl_, bytes.data(), bytes.size(), &written) != 1;
}

void TlsStream::SealGathered() {
  if (gathered_bytes_ > 0) Seal({gathered_.data(), std::exchange(gathered_bytes_, 0)});
}

DetachedStream TlsStream::Detach() {
  DetachedStream inner = inner_->Detach();
  if (inner == nullptr) return nullptr;
  closed_ = true;
  auto next = std::make_unique<TlsStream>(nullptr, source_, begins_);
  next->has_gap_ = has_gap_;
  next->credentials_ = std::move(credentials_);
  next->ssl_ = std::exchange(ssl_, nullptr);
  if (next->ssl_ != nullptr) SSL_set_bio(next->ssl_, next->NewBio(), next->NewBio());
  return [next = std::move(next), inner = std::move(inner)](Reactor& reactor,
                                                            StreamHandler* handler) mutable {
    next->handler_ = handler;
    next->inner_ = inner(reactor, next.get());
    return std::move(next);
  };
}

void TlsStream::Close() {
  closed_ = true;
  gathered_bytes_ = 0;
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
  incoming_ = bytes;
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
      if (incoming_.empty()) return;
    } else {
      const auto verified = SSL_get_verify_result(ssl_);
      const char* reason = verified == X509_V_ERR_CERT_HAS_EXPIRED
                               ? "its certificate has expired"
                               : ERR_reason_error_string(ERR_peek_error());
      const absl::Status status = error == SSL_ERROR_ZERO_RETURN
                                      ? absl::UnavailableError("the peer has ended it")
                                      : absl::UnauthenticatedError(absl::StrCat(
                                            "TLS: ", reason == nullptr ? "broken off" : reason));
      return Fail(status);
    }
    // OpenSSL takes long to find out that there is nothing.
    if (incoming_.empty() && SSL_has_pending(ssl_) == 0) return;
  }
}

void TlsStream::Fail(const absl::Status& reason) {
  Close();
  handler_->OnClosed(reason);
}

}  // namespace storpool::env
