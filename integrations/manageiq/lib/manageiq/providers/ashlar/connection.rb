require "json"
require "net/http"
require "openssl"

module ManageIQ
  module Providers
    module Ashlar
      class Error < StandardError; end

      # The server is unreachable, fails verification, or does not reply in time.
      class ConnectionError < Error; end

      # The server has rejected a request. `code` is the API's error code.
      class RequestError < Error
        attr_reader :status, :code

        def initialize(status, code, message)
          super(message)
          @status = status
          @code = code
        end
      end

      # JSON requests to glusterd's API over TLS. Every failure raises an Error.
      class Connection
        DEFAULT_PORT = 24_080
        OPEN_SECONDS_MAX = 10
        # Creating a volume starts its bricks before the reply.
        REPLY_SECONDS_MAX = 150
        NETWORK_ERRORS = [
          IOError, SocketError, SystemCallError, Timeout::Error, OpenSSL::SSL::SSLError,
          Net::HTTPBadResponse, Net::ProtocolError
        ].freeze

        # `certificate_authority` is PEM text that replaces the system's trusted certificates.
        def initialize(host:, token:, port: nil, certificate_authority: nil, verify: true)
          raise Error, "The token is empty or contains whitespace" unless token.to_s.match?(/\A\S+\z/)

          @host = host
          @port = port || DEFAULT_PORT
          @headers = {"Authorization" => "Bearer #{token}", "Accept" => "application/json"}
          @options = {
            :use_ssl      => true,
            :verify_mode  => verify ? OpenSSL::SSL::VERIFY_PEER : OpenSSL::SSL::VERIFY_NONE,
            :cert_store   => trust_store(certificate_authority),
            :open_timeout => OPEN_SECONDS_MAX,
            :read_timeout => REPLY_SECONDS_MAX,
            :max_retries  => 0
          }
        end

        def get(path, query = {})
          path = "#{path}?#{URI.encode_www_form(query)}" unless query.empty?
          perform(Net::HTTP::Get.new(path, @headers))
        end

        def post(path, body = {})
          request = Net::HTTP::Post.new(path, @headers.merge("Content-Type" => "application/json"))
          request.body = JSON.generate(body)
          perform(request)
        end

        def delete(path)
          perform(Net::HTTP::Delete.new(path, @headers))
        end

        # The default would write the token into logs and exception messages.
        def inspect = "#<#{self.class} #{@host}:#{@port}>"

        private

        def perform(request)
          response = Net::HTTP.start(@host, @port, @options) { |http| http.request(request) }
          body = JSON.parse(response.body.to_s)
          return body if response.kind_of?(Net::HTTPSuccess)

          details = body.kind_of?(Hash) ? body : {}
          message = details.fetch("message", "HTTP status #{response.code}")
          raise RequestError.new(response.code.to_i, details["code"], message)
        rescue JSON::ParserError
          raise Error, "#{@host}:#{@port} replied with status #{response.code} and no JSON"
        rescue *NETWORK_ERRORS => error
          raise ConnectionError, "#{@host}:#{@port}: #{error.message}"
        end

        def trust_store(pem)
          store = OpenSSL::X509::Store.new
          if pem.to_s.strip.empty?
            store.set_default_paths
          else
            OpenSSL::X509::Certificate.load(pem).each { |certificate| store.add_cert(certificate) }
          end
          store
        rescue OpenSSL::X509::CertificateError => error
          raise Error, "The trusted certificates are not valid PEM: #{error.message}"
        end
      end
    end
  end
end
